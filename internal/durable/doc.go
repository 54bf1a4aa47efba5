// Package durable manages the life cycle of all replicated state that must outlive a process, such
// as key counts, overrides and bills, and reports when some of it may be lost.
//
// # Model
//
// A fact is a piece of state that can be merged any number of times and in any order, such as "this
// key has spent 40" or "that key is blocked". Only facts pass through this package. An exclusive
// right, such as a vote, a lease or a reservation, is valid only while exactly one process has it.
// Rights must never be copied, and belong in the node's own state file (package
// internal/model/state).
//
// Each type of fact is a [Kind], which has its own files and its own replication protocol. The
// [Driver] takes all kinds through the same stages, and enforces their deadlines:
//
//	load       read the node's own disk
//	catch up   fetch from the peers; the node is not ready until this ends
//	serve      save periodically, and track which nodes hold copies
//	hand over  at a planned stop, wait until the peers have everything
//	save       write the files for the last time
//
// A stage that times out produces a [Gap]: a record that some facts may be missing. Gaps are saved
// and replicated. They raise the alarm "loss" and mark a bill as incomplete, until the facts
// expire, the missing copy returns, or an operator accepts the loss. A gap that only waits for
// unreachable members raises the alarm "unreachable" instead. A process that ends without
// the last two stages leaves a gap too, which raises the alarm only if all copies ended that way.
//
// # Which events raise the alarm
//
// Key counts have two copies, and all other kinds are on every node. holders.go has the rule, and
// these are its results, with the time that the gap covers:
//
//	deploys, scaling, an old disk, SIGKILL after the handover   no gap
//	a pause, a partition, holders that have not started yet     "unreachable", until they return
//	one node crashes or loses its disk                          no alarm; its last moments
//	all copies crash, or stop with a full disk                  from their last saves to the restart
//	all copies lose their disks                                 all earlier time
//	the manifest is lost, and no peer has tracked the holders   all earlier time
//	nodes stop in turn, and the last one loses its disk         from the stop of the last but one
//
// docs/reference/guarantees.md lists the losses that cannot be detected.
//
// # Adding a new kind of stored state
//
//  1. Add a constant with its name to kind.go. The name is stored, so it can never change.
//  2. Implement Kind in the package that owns the state. For monthly totals, use
//     parts.Replicator, which already implements it; accounts.Bills is an example.
//     To replicate other state, use package internal/cluster/peer.
//  3. Create the kind in Node.wire, in internal/node/open.go, and start any goroutine
//     that it needs in Node.run.
//  4. Add it to the list of all kinds: Node.kinds, in internal/node/durable.go.
//     The list is in the order of loading and restoring.
//  5. Add it to mergeViews and addFacts in internal/node/merge_test.go, which checks
//     that merging is idempotent, commutative and associative.
//
// The driver then loads, saves and hands over the new state and reports its losses, and package
// internal/cluster/snapshot includes it in backups.
//
// # Files
//
//	kind.go      the Kind interface, and the names of the kinds
//	driver.go    the stages and their deadlines
//	tracker.go   the driver's decisions, without I/O
//	holders.go   how lost copies are detected, with examples; verdict.go turns them into gaps
//	awaited.go   gaps that are no loss yet
//	vouch.go     how a node with outdated lists relies on its peers
//	crashes.go   gaps for the last moments of a process
//	manifest.go  the file that records which state should exist
//	report.go    reports between nodes; exchange.go sends and receives them
//	gap.go       Gap; gaplog.go merges gaps, and losses.go has the driver's methods for them
//	backup.go    support for snapshots
package durable
