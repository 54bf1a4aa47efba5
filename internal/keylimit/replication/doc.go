// Package replication implements one node's part of the protocol that counts keys across a cluster.
//
// The package does no I/O. Callers pass in the time, in nanoseconds of a monotonic clock, and
// packets leave through Config.Send. A [Core] is not safe for concurrent use; keylimit.Counter adds
// the lock. Comments cite the rules in docs/internals/protocol.md by name.
//
// # Ownership and replication
//
// A key hashes to one of 4,096 slots. Rendezvous hashing over the live members gives each slot an
// owner, which counts its keys, and a replica, which has a copy and serves while the owner is
// unresponsive (view.go). The owner sends changed counts to the replica every 100 ms, and every
// node sends entire slots to each new owner or replica (replicator.go). A joining node becomes an
// owner only after it has received its slots.
//
// Any other node is a requester for the key: it requests tokens from the owner (requester.go,
// remotekey.go, owner.go). For a busy key it also leases extra tokens, and admits later requests
// from them locally (leases.go, returns.go). If the round trip to the owner exceeds Tuning.Wait,
// the owner is "far". The requester then admits requests from its local reserve without waiting, and
// reports their cost as a debt (reserves.go). A brief limit has no reserves, and is admitted optimistically.
//
// There is no consensus on ownership, so two nodes may briefly both act as the owner. That is
// tolerable because a count is a set of grow-only shards (see package count). The invariants are:
//
//   - Only the node with a shard's write right increments it (rights.go), so concurrent owners use
//     different shards, and their counts add up when they are merged. count/rights.go has the
//     exception that bounds the number of shards.
//   - An owner counts tokens before it grants them. A lost response can waste tokens, but never
//     creates any.
//   - An owner recalls leased tokens before it refuses a request, so that a key below its limit is
//     not refused.
//   - An owner grants no unit that another node may admit from its reserve.
//   - Between two responses, a requester optimistically admits at most 1/N of a brief limit's remaining
//     units with N serving nodes (1/4 if it is the only lessee and N is larger), but at least one
//     request.
//   - Each side of a partition uses only its members' part of a key's remaining units (sides.go).
//
// # Example of ownership
//
// A key may use 1,200 units an hour. Node a is its owner, b is the replica, and c is a requester
// near a.
//
//  1. a admits 300 requests, and counts them in its shard A = 300. Within 100 ms, b has a copy.
//  2. c needs 1 token, and requests a lease of 40 more. a sets A = 341, copies A to b at once,
//     and grants 41 tokens. c spends 10 of the leased tokens, and reports that 30 are left.
//  3. a admits 859 more requests, so A = 1,200. Before it refuses the next one, it recalls the
//     lease. c returns 30 tokens, which a records in a refund shard A' = 30.
//  4. a admits 5 requests, so A = 1,205, and crashes before the next copy.
//  5. b takes over. It has no write right to A, so it counts in a new shard B, and admits
//     1,200 - (1,200 - 30) = 30 requests.
//
// The key has used 1,205 units. The excess is what a admitted after its last copy.
//
// # Voting on strict counts
//
// A strict limit must never be exceeded, so it does not rely on ownership. It leases no tokens, and
// admits nothing optimistically. The owner acts as a proposer: it grants tokens only after a quorum
// of the members (the voters) has recorded them. Each vote returns the voter's earlier shards of
// the key, so one round trip is both the read and the write (proposer.go, voter.go). The invariants
// are:
//
//   - The units of a shard are numbered, and no number is granted twice. A round claims a range of
//     numbers, and gets no support from a voter that has already recorded any of them.
//   - A round commits only if the sum of all shards that the proposer and the voters have fits the
//     limit.
//   - A quorum is a majority of caught-up voters, or else all voters. Any two quorums share a
//     voter, which reports the earlier round's count to the later round.
//   - Votes are kept in memory. So after a restart or a roster change, a voter counts towards a
//     majority only once it has caught up: it has received the counts of a member of every earlier
//     majority (transfer.go), or has restored its state from a clean stop (marker.go).
//
// The comment on type voter has the details of catching up. Only an accepted loss (waiting.go) or a
// new cluster lineage lets a voter go without the counts of earlier majorities.
//
// # Example of voting
//
// A key may use 20 units a month, and all voters a, b and c have its shard S = 18. The link between
// a and c fails, and both act as the owner.
//
//  1. a needs 2 tokens, and proposes S = 20, which claims the numbers 19 and 20. b records 20,
//     and votes with its earlier value 18. a and b are a majority, so a grants the tokens.
//  2. c still has S = 18, needs 1 token, and proposes S = 19. b votes with S = 20.
//  3. The number 19 is taken, so c's round fails. c has merged S = 20, and refuses the request.
//
// Had c proposed a new shard T = 1 instead, the sum 20 + 1 would have failed the round.
//
// # Commands
//
// Holds, bans, resets and refunds by callers do not use token requests. A node sends the key's owner a
// command (commander.go), which the owner applies to all of the key's counts at once (execute.go).
// Nothing is leased or cached. The resulting state is shards, which are replicated as above, but holds
// and bans without delay; see count/holds.go.
//
// # Other files
//
//   - core.go, turn.go, dispatch.go: the API, timers, the node's lifecycle, and the decoding of packets
//   - cluster.go, network.go, peer.go, heartbeats.go, link.go: peers, failure detection and reliable delivery
//   - lateness.go, demotion.go: keeping a node that keeps failing from owning slots
//   - support.go, parts.go, stops.go: the part of a conserved limit that a node may admit
//   - closures.go, closure_lists.go: telling every member which keys have passed half
//   - timeouts.go: requests whose owner has not responded in time
//   - classes.go, class_owner.go, class_states.go: token buckets that classes share
//   - waitlists.go, places.go: the order of calls that wait for one key at several nodes
//   - contended.go: a flooded key with a far owner
//   - forward.go: token requests that reach a node other than the owner
//   - fastpath.go, probe.go: the common request, and checks that take no tokens
//   - flood.go, deferred.go: floods of new keys, and requests from peers that are not live yet
//   - spread.go: copying long windows that have passed half to every node
//   - adjustments.go, doubts.go, strict_bill.go: keeping monthly counts exact, for invoices
//   - strict_refresh.go: reading a strict count from the voters after a pause or a partition
//   - outdated.go, strict_refunds.go: what must wait for copies after a pause or a partition
//   - archive.go, archive_read.go: keeping and reading last month's counts
//   - archive_spread.go: finding the month of a count when clocks differ
//   - archive_totals.go: each limit's usage by all keys in a month
//   - saved.go: exporting and importing counts for disks and snapshots
package replication
