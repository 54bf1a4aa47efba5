// Package ledger lends capacity between nodes, so that their rates never add up to more than a
// budget. It needs no leader and no synchronized clocks.
//
// Its API may change at any time.
//
// Package [allocator] computes the target rate of every node and class. This package moves each
// node's total towards its target, safely. It has no notion of class priority: borrowing between
// classes is decided in package allocator (classlevel.go), and only the resulting node totals
// become loans here. Package gossip/wire encodes the rows, and internal/core calls the ledger.
//
// # Model
//
// A config epoch is one version of the configuration. It gives every member node a base: its own
// part of each budget. The ceiling is the part of its base that a node may use or lend at present.
// A loan is a lease of part of a ceiling to another node, and lasts for one term unless it is
// renewed. For each budget, a node enforces
//
//	share = max(0, ceiling - lent) + borrowed
//
// Nodes communicate only through rows. A [Row] is a node's periodic gossip message. It lists the
// node's demand, its loans, the borrowed capacity that it releases, and the newest row that it has
// received from each peer ([Row].Heard), which acknowledges that row. A row is identified by node,
// incarnation (one run of the node's process) and sequence number.
//
// A [Ledger] is one node's state for all budgets. It does no I/O. The caller passes in the time,
// the received rows and the epochs, and reads the rates to enforce ([Ledger.Steps]) and the next
// row to send ([Ledger.Publish]).
//
// # Invariants
//
// The shares of all processes add up to at most the budget, whichever messages are lost, delayed or
// duplicated, and whichever processes pause or crash. That follows from four invariants:
//
//   - Loans. A borrower never uses more than its lender counts as lent. The borrower counts the
//     term from before it sent a row, and the lender from after it received that row, so the
//     borrower always stops first.
//   - Epochs. No node raises its fraction before all others have lowered theirs. A node adopts an
//     epoch (its ceiling falls to the new base), acknowledges it (its loans fit the lower ceiling),
//     and activates it once all affected nodes have acknowledged (its ceiling rises to the new
//     base). While the members stay the same, a budget that an epoch adds needs only a majority
//     ([Pending]). A higher limit needs no wait if the epoch [Epoch.Scales], since each node then
//     keeps its fraction.
//   - Restarts. A restarted node uses no base until its quarantine is over (the loans of its
//     previous incarnation have expired) and it is proved (enough peers, its witnesses, have
//     confirmed its epoch and recorded its new incarnation). It may borrow meanwhile. A quick
//     restart needs no witnesses ([Config.QuickRestart]).
//   - Takeover (optional). A node uses the soft part of its base only while it has tenure: a
//     majority votes it alive. The others use that part only while a majority votes it gone. Votes
//     expire like loans and a voter waits between opposite votes, so the two majorities never
//     overlap in time.
//
// docs/internals/protocol.md states all rules and their assumptions. Comments here cite the rules
// by name, and a "mutant" marker precedes the statement that enforces each rule.
//
// # A loan, step by step
//
// Nodes A and B share 100/s, with a base of 50 each and targets of 20 and 80. The term is 3000 ms,
// the allowance for clock drift 1 % and the guard 25 ms. A row takes 100 ms to arrive.
//
//	  ms    A    B   event
//	   0   50   50   B reads its clock and sends row 1, with demand 80
//	 100   20   50   A receives row 1, lowers its share, then sends a loan of 30
//	 200   20   80   B receives the loan; all later rows are lost
//	2975   20   50   the loan ends for B: 0 + 3000 - 25
//	3155   50   50   the loan ends for A: 100 + 3000*1.01 + 25
//
// If A restarts at 500 ms instead, its share is 0, because B may still use the 30. A's quarantine
// ends at 500 + 3055 ms, or earlier if its state file lists B as the only borrower and B
// acknowledges a row of the new incarnation.
//
// If a new epoch changes the bases to 30 and 70, A's ceiling falls to 30 on adoption, and A
// acknowledges once it has lent at most 30. B's ceiling stays at 50 until B has received that
// acknowledgement.
//
// With a third node, bases of 30 each and a takeover of 50 %, a node that is cut off falls to 15
// when the votes for it expire. After the other two have voted it gone, each of them may use 37.5.
//
// # Units
//
// Rates are [allocator.Rate], in micro-units per second, summed over a node's classes. Times are
// readings of the lease clock in nanoseconds. That clock keeps running while the process is paused
// or the machine is suspended (CLOCK_BOOTTIME). Readings of different machines are never compared.
//
// # Order of calls
//
// The package's Example shows the caller's loop for two nodes.
//
// After Publish and before it sends the row, the caller lowers the data plane (the rate limiters)
// to Steps, and saves [Stored] if [Ledger.StoredVersion] has changed (rules "lower-first" and
// "save-first"). It also saves before it confirms an edit to an operator. After Control, it applies
// Steps before it reports an activation. If its disk may fail, it calls Remember before Publish,
// Saved after each save and Hold after a failed save, and can then keep sending rows.
//
// # Where the code is
//
// This package validates rows and epochs, and orders the steps. Start with Merge
// (merge.go), Control (ledger.go), Adopt (epochs.go), Settle (loans.go) and Publish (publish.go).
// pending.go has the rules for a change that an unreachable member keeps from being activated.
// The state and the rules are in the components under internal. Each imports only components that
// are listed before it:
//
//	model        epochs, sets of nodes, the arithmetic of terms
//	ballot       the encoding of takeover votes
//	loanbook     the ceiling, loans and releases of each budget
//	peers        each peer's newest row, and the send times of this node's rows
//	epochchain   adoption, acknowledgement and activation of epochs
//	restart      proof by witnesses, and quarantine
//	persist      which state is saved, and what must wait while saves fail
//	entitlement  the capacity that the received votes allow; the handover
//	takeover     how this node votes
//	lending      which loans to make, accept and release
//
// The explore_*_test.go files are a model checker, which visits every state of small clusters.
//
// # Concurrency
//
// None of the types is safe for concurrent use; one goroutine owns a Ledger and its Directory. Rows
// and epochs are immutable once they are passed to the ledger, and may be shared.
package ledger
