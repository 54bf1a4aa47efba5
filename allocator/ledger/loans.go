package ledger

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Budgets returns the number of budgets in the current epoch. The argument b of other methods is an
// index below it. Adopting an epoch may change the number and the order of budgets.
func (l *Ledger) Budgets() int { return len(l.books.Listed()) }

// BudgetName returns the name of budget b.
func (l *Ledger) BudgetName(b int) string { return l.book(b).Name() }

func (l *Ledger) book(b int) *loanbook.Book { return l.books.All()[b] }

// Step is one interval of a rate schedule: Rate applies while the lease clock is before Until.
type Step struct {
	Until int64
	Rate  allocator.Rate
}

// Steps appends to dst[:0] the schedule of rates that this node may enforce for budget b from now
// on: its unlent base, plus each borrowed loan until that loan ends. Rates never rise, and the last
// Until is math.MaxInt64 (rule "self-expiry"). Apply the steps to the data plane before sending the
// newest row (rule "lower-first").
func (l *Ledger) Steps(now int64, b int, dst []Step) []Step {
	l.steps, dst = l.book(b).Steps(now, l.incarnation.Usable(), l.steps), dst[:0]
	for _, s := range l.steps {
		dst = append(dst, Step(s))
	}
	return dst
}

// Settle turns the targets of budget b (node totals by roster position) into loans. It releases
// capacity borrowed above this node's target, which lowers Steps immediately, and chooses the loans
// of the next rows with as little change as possible (rule "deterministic"). It returns by how much
// the next row would differ from the last one, releases included, and how much it released. Publish
// soon when change is over 1 % of the base. Wrong targets cannot exceed the budget; Settle panics
// if their number is wrong.
func (l *Ledger) Settle(now int64, b int, targets []allocator.Rate) (change, released allocator.Rate) {
	if len(targets) != len(l.epoch.Roster) {
		panic(fmt.Sprintf("ledger: %d targets for %d members", len(targets), len(l.epoch.Roster)))
	}
	return l.lending.Settle(now, l.book(b), targets, (*rowLists)(l.last))
}

// News reports whether rows merged since the last call affect the loans or releases of
// budget b. Steps and Settle may then give different results.
func (l *Ledger) News(b int) bool { return l.book(b).TakeChanged() }

// Fallback returns the entire ceiling of budget b, and the time by which all loans from it have
// ended. From then on a watchdog may enforce the ceiling while the goroutine that owns the ledger
// is stalled (rule "fallback-waits"). Call it again after each Publish. With takeover it returns
// only the hard part, which needs no votes.
func (l *Ledger) Fallback(b int) (ceiling allocator.Rate, from int64) {
	return l.Ceiling(model.Forever, b), l.book(b).LastEnd()
}

// Ceiling returns the rate of budget b that this node may use or lend at now, not counting loans in
// either direction.
func (l *Ledger) Ceiling(now int64, b int) allocator.Rate { return l.lending.Ceiling(now, l.book(b)) }

// Own returns the ceiling of budget b that is in force at now, and the part of it that is
// not lent.
func (l *Ledger) Own(now int64, b int) (ceiling, unlent allocator.Rate) {
	ceiling = l.Ceiling(now, b)
	return ceiling, max(0, ceiling-l.book(b).Outstanding(now))
}

// Claim returns how much of its base of budget b this node may be using or have lent: the ceiling,
// or the outstanding loans if they are larger, as after the budget was lowered. While the base is
// unusable after a restart, it returns the outstanding loans.
func (l *Ledger) Claim(now int64, b int) allocator.Rate {
	return max(l.Ceiling(now, b), l.book(b).Outstanding(now))
}

// HasBase reports whether the config epochs give this node a part of any budget, regardless of
// quarantine, proof and takeover votes.
func (l *Ledger) HasBase() bool {
	return slices.ContainsFunc(l.books.Listed(), func(b *loanbook.Book) bool { return b.Ceiling() > 0 })
}

// Lent returns the maximum rate that all incarnations of k together may be using of this node's
// base of budget b at now. It has no side effects.
func (l *Ledger) Lent(now int64, b int, k NodeID) allocator.Rate {
	if int(k) >= l.peers.Len() {
		return 0
	}
	return l.book(b).LentAt(now, int(k))
}

// Borrowed returns the rate of budget b that this node may use at now as a loan from k.
func (l *Ledger) Borrowed(now int64, b int, k NodeID) allocator.Rate {
	if int(k) < l.peers.Len() {
		if amount, end := l.book(b).From(int(k)); now < end {
			return amount
		}
	}
	return 0
}

// HeldFrom returns how much is borrowed from k over all budgets, expired or not.
func (l *Ledger) HeldFrom(k NodeID) (total allocator.Rate) { return l.books.BorrowedFrom(int(k)) }

// Dealing reports whether a loan or a release is outstanding between k and this node, in either
// direction. The two nodes then need each other's rows.
func (l *Ledger) Dealing(k NodeID) bool { return l.books.HasOpenLoans(int(k), int(k)+1) }

// Quiet reports whether this node has no outstanding loan or release, and no peer needs its
// takeover votes renewed at every tick.
func (l *Ledger) Quiet() bool { return !l.voter.Busy() && !l.books.HasOpenLoans(0, l.peers.Len()) }

// Leased is a borrowed rate and the time at which this node must stop using it.
type Leased struct {
	Amount allocator.Rate
	End    int64 // lease clock
}

// Foresee returns this node's loan of budget b from the publisher of r, as it is before and as it
// would be after merging r. Capacity that was delegated to proxies such as Envoy cannot be
// withdrawn immediately. If r would reduce such a loan, the node delays the row, which is safe
// because the network could cause the same delay.
func (l *Ledger) Foresee(b int, r *Row) (before, after Leased) {
	k := int(r.Node)
	if k < 0 || k >= l.peers.Len() {
		return before, after
	}
	before.Amount, before.End = l.book(b).From(k)
	if y := l.books.Layout(model.EpochID(r.Epoch)); y != nil && len(r.Sections) == len(y.Epoch().Budgets) {
		row := r.toPeerRow(l.cfg.Self, y)
		after.Amount, after.End = l.lending.Preview(l.book(b), k, &row)
	}
	return before, after
}

// Freeze sets the operator's kill switch. While it is on, the node neither lends nor borrows. It
// releases all borrowed capacity immediately, recalls its loans, and enforces its own base as those
// loans come back. Publish immediately afterwards.
func (l *Ledger) Freeze(on bool) {
	l.books.Freeze(on, l.peers.Own().Seq+1)
	l.tenure.Recount() // a frozen node takes over no base of absent nodes
}

// Frozen reports whether the kill switch is on.
func (l *Ledger) Frozen() bool { return l.books.Frozen() }

// Distrust stops or resumes all loans between this node and k. Use it when k's clock drifts by more
// than rule "drift-margin" allows. Loans from k are released immediately. Loans to k are recalled
// and end with k's acknowledgement, which needs no clock. It is enough that one of the two nodes
// distrusts the other. k stays a member and can still witness restarts. Publish immediately
// afterwards.
func (l *Ledger) Distrust(k NodeID, on bool) {
	if l.Distrusted(k) == on || int(k) >= l.peers.Len() {
		return
	}
	if l.peers.Distrust(int(k), on); on {
		l.books.Release(int(k), l.peers.Own().Seq+1)
	}
}

// Distrusted reports whether loans with k are stopped.
func (l *Ledger) Distrusted(k NodeID) bool { return l.peers.Distrusted(int(k)) }
