// Package timed injects faults into complete simulated nodes that run on package engine, with
// realistic delays.
//
// Its API may change at any time.
//
// A seed selects a cluster of 3 to 60 nodes and a schedule of [Fault] values. A schedule can be
// printed, shrunk and replayed. Each round of faults ends with a Heal, which starts a recovery
// period of several seconds without faults.
//
// Faults that would break an assumption of the protocol are skipped. No node loses its state while
// too few other nodes have theirs, no running node is declared dead, and no packet is forged that a
// node would accept.
//
// # Checks
//
// The engine checks safety after every event. At the end of each recovery period this package adds
// two checks (heal.go):
//
//   - heal: all nodes are confirmed by their peers and have one epoch in force, every share is at
//     99 % of its lowest target of the last second, and together the shares reach 99 % of the
//     budget. This may take a second if only the network had failed and round trips are at most 283
//     ms. Otherwise it may take a quarantine plus 2.5 s. While a peer's refill or queue moves loans, a
//     share may dip for a round trip and a tick.
//   - reservation: in the last two seconds each class was admitted its reservation.
//
// With [Runner.Fetching], batches of requests make the nodes fetch stored tokens during the faults
// (fetching.go). Those runs have no recovery periods.
//
// # Modes
//
// The product has no switches for the modes. No-release removes loan releases from gossip rows on
// the wire, and mixed-versions adds unknown fields to the rows of every second node. The other
// modes select disks, restarts and edits.
package timed
