// Package allocator computes how one budget (a cluster-wide rate limit) is divided among nodes and
// service classes, given their demand.
//
// Its API may change at any time.
//
// Every node runs the same computation on the demand that it has received by gossip. The result is
// a target rate for each cell, which is one class at one location (node). Package ledger then moves
// capacity between nodes towards those targets, and [Allocator.Split] divides a node's current
// share among its classes. Package steer is independent, and divides a node's traffic among
// backends. The package's Example shows the caller's loop.
//
// The algorithm follows "Adaptive Two-Level Allocation of a Conserved Capacity Budget Across Locations
// and Service Classes" (arXiv:2608.07747). Its first level moves capacity between the locations of one
// class, and its second level lends capacity between classes. [ClassFirst], Subak's default mode,
// extends it to more than two classes. Set [Spec].Mode to get it, because the zero value is [PoolFirst].
//
// # Where a class borrows
//
// A class borrows from other classes in classlevel.go (setQuotas), within [ClassSpec].Lend and
// Borrow. That step works on cluster-wide sums, and gives each class a quota. place.go then
// distributes the quota over the class's cells. If a node's targets add up to more than its own
// bases, the node borrows the difference from other nodes as a loan, in package ledger.
//
// For example, take a budget of 100/s and two equal nodes A and B. Class gold reserves 60 and class
// iron 40, so their bases are 30 and 20 at each node. Gold demands 10 at each node, and iron 90 at
// A and nothing at B. Iron first uses its own idle 20 from B, then borrows gold's idle 40, so its
// quota is 80. A's targets add up to 90 and B's to 10, and the ledger lends 40 from B to A.
//
// # Model
//
// A budget B has K classes in priority order, whose reservations R add up to B, and N locations in
// canonical order, with weights. A cell's base is its part of the class's reservation, split by
// weight within the cell's floor and cap. Capacity that the caps keep out of all cells is "parked".
// One cycle takes the demand of every cell, clamped to its floor and cap, in two passes:
//
//	pass 1, by class   M = sum of min(demand, base)   E = R - M   D = sum of (demand - base)+
//	class level        quota Q of every class; the quotas add up to B (see [Mode])
//	pass 2, by class   Q >= M+D   all demand, and the rest as headroom (see [Headroom])
//	                   Q >= M     min(demand, base), and Q-M over the deficits (see [Rule])
//	                   Q <  M     floors, and the rest over min(demand, base): only by preemption
//
// While locations are missing, [Allocator.SetCeilings] limits the computation to the capacity of
// the live ones. [Allocator.SetCredits] shifts the quotas towards classes that have lent before.
//
// # Files
//
// spec.go has the configuration, bases.go the bases, and allocator.go pass 1. classlevel.go and
// credits.go are the class level, place.go is pass 2, and spare.go a second round for low-priority
// demand. share.go, fill.go and select*.go have the exact arithmetic. explain.go and words.go
// explain a result to operators.
//
// # Units and arithmetic
//
// Rates are integers in micro-units per second ([Rate]). Every split is exact and by largest
// remainder, with ties going to the lower index. No result depends on floating point, so all nodes
// compute the same bits from the same demand (rule "deterministic"). Sums must stay below 2^63;
// larger input is rejected.
//
// # Laws
//
// Comments cite these invariants by number. Each is a property test against a second
// implementation.
//
//  1. Targets and parked capacity add up to the budget in force, exactly.
//  2. Without preemption no cell gets less than min(demand, base). With
//     HeadroomOwnerKeeps, none gets more than max(demand, base) either.
//  3. If demand reaches the budget and no limit binds, no cell gets more than
//     its demand (except by insurance, which does so on purpose).
//  4. If demand is within the budget and no limit binds, every cell gets its
//     demand.
//  5. The allocation is stateless, and feeding it back as demand returns it
//     unchanged (without insurance, and without preemption on top of lending
//     or borrowing limits).
//  6. Raising a cell's demand never lowers its target, except by single units
//     of rounding.
//  7. Renaming locations moves no target by more than 3 units (a ceiling above
//     a location's base scales the unit that its base may differ by).
//  8. The result is the same on every architecture and build.
//  9. Under MaxMin, a cell gains nothing by overstating its demand.
//  10. A cycle takes O(KN + K^2) for any demand, and allocates no memory.
//  11. Except in mode PoolFirst, the cells of a class together get their demand
//     up to the class's reservation. Only preemption and credits can take from
//     that, and never the protected share.
//
// # Concurrency
//
// The package is pure: no clock, no randomness, no goroutine, no I/O. An [Allocator] belongs to one
// goroutine; its methods share scratch memory.
package allocator
