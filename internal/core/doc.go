// Package core is the control loop of a node: it measures demand, decides how much of each budget
// the node may admit, and exchanges that state with its peers. It has no clocks, sockets, files or
// goroutines. The caller supplies the time and the packets: package node runs one core in real
// time, and the simulators run many in virtual time.
//
// # The control loop
//
// Each node owns a fixed part of every budget, its base. It lends the base that it does not need to
// other nodes, as leases called loans, and borrows when it needs more. Once per tick it gossips a
// row: its demand and its loans. [Core.Turn] in order.go runs the steps below. Start there; it
// gives the reason for the position of each step.
//
//	measure each class's demand    package demand, called by Sample in share/sample.go
//	turn demand into targets       allocate in share/target.go, with package allocator
//	turn targets into loans        trade in share/target.go, which calls Ledger.Settle
//	program the limiters           share/install.go, into package enforce
//	save the state                 local/disk.go
//	send the row                   publish in order.go, then rows/send.go
//
// The rows of peers arrive between turns, and receive.go merges them into the ledger (package
// ledger). timing.go decides when the meters are read and when a row is due.
//
// # Where a class borrows
//
// There is no request for a loan. Every node runs the same allocator on the demand in the rows, and
// so computes the same targets. Borrowing has two levels:
//
//   - Between classes, in the allocator: Planner.allocate in share/target.go gives a class a
//     target above its reserve if other classes leave theirs unused.
//   - Between nodes, in the ledger: the targets of a node's classes are added up. A node whose
//     total is below its base lends the difference in its next row, to nodes whose totals are above
//     their bases.
//
// share/install.go then splits the node's share (base, minus loans out, plus loans in) over the
// classes, according to their targets.
//
// # Subpackages
//
//	share       demand -> targets -> loans -> the limiter's schedule
//	demand      the limiter's counters -> demand
//	rows        sending and receiving rows and epochs
//	chunked     messages of any size to one peer
//	change      configuration changes: creating, adopting and distributing epochs
//	membership  automatic joining, leaving and removal of crashed nodes
//	local       the node's name, ledger and epoch, its state file, and duplicate nodes
//	drift       detection of peers whose clocks drift too much for loans
//	tenants     fair sharing between the tenants of a class, across all nodes
//	allowance   totals per day or month, across all nodes
//	steering    choice of the backend for admitted requests
//	loop        running a function on the goroutine that owns the core
//
// # Other files
//
//	commands.go, inspect.go   commands for a core, and read-only accessors
//	obstacle.go, remedy.go    readiness, and what to do about unreachable nodes
//	accounts.go               connects tenants, credits and allowances to the loop
//	credits.go                repays classes that have lent capacity
//	quota*.go                 protects capacity that is delegated to Envoy proxies
//	adapt*.go                 lowers limits to what their origins can serve (package adapt)
//	agreement.go              checks whether peers allocate from the same inputs, for display
//
// Timestamps are nanoseconds on the lease clock (package clock). The wall clock only keeps the
// sequence numbers of all nodes close together, and selects the windows of allowances.
//
// One goroutine owns a Core. Other goroutines may use only the limiters and planes of its budgets.
package core
