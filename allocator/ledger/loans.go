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

func (l *Ledger) book(b int) *loanbook.Book { return l.books.All()[b] }

// Steps appends to dst[:0] the schedule of rates that this node may enforce for budget b from now
// on: its unlent base, plus each borrowed loan until that loan ends. Rates never rise, and the last
// Until is math.MaxInt64 (rule "self-expiry"). Apply the steps to the data plane before sending the
// newest row (rule "lower-first").
func (l *Ledger) Steps(now int64, b int, dst []Step) []Step {
	return l.book(b).Steps(now, l.incarnation.Usable(), dst)
}

// Settle turns the target rates of budget b (one total per node, by roster position) into loans. It
// releases capacity that this node has borrowed beyond its target, which lowers Steps immediately.
// It also plans the loans for the next rows, changing the current ones as little as possible (rule
// "deterministic").
//
// change is the rate by which the next row would differ from the last one, releases included, and
// released is the rate released. Publish soon when change is over 1 % of the base. Wrong targets
// cannot make the cluster exceed the budget. Settle panics unless there is one target per member.
func (l *Ledger) Settle(now int64, b int, targets []allocator.Rate) (change, released allocator.Rate) {
	if len(targets) != len(l.epoch.Roster) {
		panic(fmt.Sprintf("ledger: %d targets for %d members", len(targets), len(l.epoch.Roster)))
	}
	return l.lending.Settle(now, l.book(b), targets, (*rowLists)(l.last))
}

// News reports whether rows merged since the last call affect the loans or releases of
// budget b. Steps and Settle may then give different results. The renewal of a loan is no news, even
// if the loan had just expired, so a borrower must also read Steps in each tick.
func (l *Ledger) News(b int) bool { return l.book(b).TakeChanged() }

// Fallback returns the rate of budget b that a watchdog may enforce if the goroutine that owns the
// ledger stalls. The rate is this node's entire ceiling, and applies from the returned time, when
// all loans by this node have ended (rule "fallback-waits"). Call Fallback again after each
// Publish. With takeover, the rate is only the hard part of the ceiling, which needs no votes from
// peers.
func (l *Ledger) Fallback(b int) (ceiling allocator.Rate, from int64) {
	return l.Ceiling(model.Forever, b), l.book(b).LastEnd()
}

// Ceiling returns the rate of budget b that this node may use or lend at now, not counting loans in
// either direction.
func (l *Ledger) Ceiling(now int64, b int) allocator.Rate { return l.lending.Ceiling(now, l.book(b)) }

// Own returns the rate of budget b that this node may use or lend at now (its ceiling), and how
// much of that rate is not lent.
func (l *Ledger) Own(now int64, b int) (ceiling, unlent allocator.Rate) {
	ceiling = l.Ceiling(now, b)
	return ceiling, max(0, ceiling-l.book(b).Outstanding(now))
}

// Claim returns an upper bound on how much of this node's base of budget b is in use, locally or by
// borrowers. That is the larger of the ceiling and the outstanding loans; the loans can be larger
// after the budget was lowered. While the base is unusable after a restart, Claim returns the
// outstanding loans.
func (l *Ledger) Claim(now int64, b int) allocator.Rate {
	return max(l.Ceiling(now, b), l.book(b).Outstanding(now))
}

// HasBase reports whether the config epochs give this node a part of any budget, even if the node
// cannot use that part yet, after a restart or for lack of takeover votes.
func (l *Ledger) HasBase() bool {
	return slices.ContainsFunc(l.books.Listed(), func(b *loanbook.Book) bool { return b.Ceiling() > 0 })
}

// Lent returns the maximum rate of budget b that node k may be using at now as a loan from this
// node, summed over all incarnations of k. It has no side effects.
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

// Dealing reports whether a loan, or the early return of a loan (a release), is outstanding between
// node k and this node, in either direction. The two nodes then need each other's gossip rows.
func (l *Ledger) Dealing(k NodeID) bool { return l.books.HasOpenLoans(int(k), int(k)+1) }

// Quiet reports whether this node has no outstanding loan or release, and no peer needs its
// takeover votes renewed at every tick.
func (l *Ledger) Quiet() bool { return !l.voter.Busy() && !l.books.HasOpenLoans(0, l.peers.Len()) }

// Leased is a borrowed rate and the time at which this node must stop using it.
type Leased struct {
	Amount allocator.Rate
	End    int64 // lease clock
}

// Foresee returns the loan of budget b that this node holds from the publisher of row r, both now
// and as it would be after merging r. The caller uses it to delay a row that would reduce a loan
// which has been delegated to proxies such as Envoy, because delegated capacity cannot be withdrawn
// immediately. Delaying a row is safe, because the network could cause the same delay.
func (l *Ledger) Foresee(b int, r *Row) (before, after Leased) {
	k := int(r.Node)
	if k < 0 || k >= l.peers.Len() {
		return before, after
	}
	before.Amount, before.End = l.book(b).From(k)
	if y := l.books.Layout(r.Epoch); y != nil && len(r.Sections) == len(y.Epoch().Budgets) {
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
	l.tenure.Recount() // with the kill switch on, the node takes over no capacity
}

// Frozen reports whether the kill switch is on.
func (l *Ledger) Frozen() bool { return l.books.Frozen() }

// Distrust stops or resumes all loans between this node and k. Use it when k's clock drifts by more
// than rule "drift-margin" allows. Loans from k are released immediately. Loans to k are recalled,
// and end when k acknowledges the recall, which does not depend on k's clock. It is enough that one
// of the two nodes distrusts the other. k stays a member and can still confirm the restarts of
// other nodes. Publish immediately afterwards.
func (l *Ledger) Distrust(k NodeID, on bool) {
	if l.Distrusted(k) == on || int(k) >= l.peers.Len() {
		return
	}
	l.peers.Distrust(int(k), on)
	if on {
		l.books.Release(int(k), l.peers.Own().Seq+1)
	}
}

// Distrusted reports whether loans with k are stopped.
func (l *Ledger) Distrusted(k NodeID) bool { return l.peers.Distrusted(int(k)) }
