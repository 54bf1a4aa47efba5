package ledger

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Budgets returns the number of budgets in the current epoch: the
// range of the argument b of the other methods. An adopted epoch may change it
// and the order.
func (l *Ledger) Budgets() int { return len(l.books.Listed()) }

// BudgetName returns the name of budget b.
func (l *Ledger) BudgetName(b int) string { return l.book(b).Name() }

func (l *Ledger) book(b int) *loanbook.Book { return l.books.All()[b] }

// Step is a stretch of the enforced share: Rate holds while the lease clock reads
// less than Until.
type Step struct {
	Until int64
	Rate  allocator.Rate
}

// Steps appends to dst[:0] what this node may enforce for budget b from now on: its
// unlent base, plus each borrowed loan until that ends. Rates never rise, and the last
// Until is math.MaxInt64 (rule "self-expiry"). Apply the steps to the data plane before
// sending the newest row (rule "lower-first").
func (l *Ledger) Steps(now int64, b int, dst []Step) []Step {
	l.steps, dst = l.book(b).Steps(now, l.incarnation.Usable(), l.steps), dst[:0]
	for _, s := range l.steps {
		dst = append(dst, Step(s))
	}
	return dst
}

// Settle turns the targets of budget b (node totals by roster position) into loans. It
// releases capacity borrowed above this node's target, which lowers Steps at once, and
// chooses the next rows' loans with as little change as possible (rule "deterministic").
// It returns by how much the next row would differ from the newest one, releases
// included, and how much it released. Publish soon when change is over 1 % of the base.
// Wrong targets cannot break the budget; Settle panics if their number is wrong.
func (l *Ledger) Settle(now int64, b int, targets []allocator.Rate) (change, released allocator.Rate) {
	if len(targets) != len(l.epoch.Roster) {
		panic(fmt.Sprintf("ledger: %d targets for %d members", len(targets), len(l.epoch.Roster)))
	}
	return l.lending.Settle(now, l.book(b), targets, (*rowLists)(l.last))
}

// News reports whether rows merged since the last call affect the loans or releases of
// budget b. Steps and Settle may then give different results.
func (l *Ledger) News(b int) bool { return l.book(b).TakeChanged() }

// Fallback returns the whole ceiling of budget b, and the time by which all loans from it
// have ended. From then on a watchdog may enforce the ceiling while the ledger's owner is
// stalled (rule "fallback-waits"). Call it again after each Publish. With takeover it
// returns only the hard part.
func (l *Ledger) Fallback(b int) (ceiling allocator.Rate, from int64) {
	return l.Ceiling(model.Forever, b), l.book(b).LastEnd()
}

// Ceiling returns what this node may use or lend of budget b at now, loans aside.
func (l *Ledger) Ceiling(now int64, b int) allocator.Rate { return l.lending.Ceiling(now, l.book(b)) }

// Own returns the ceiling of budget b that is in force at now, and the part of it that is
// not lent.
func (l *Ledger) Own(now int64, b int) (ceiling, unlent allocator.Rate) {
	ceiling = l.Ceiling(now, b)
	return ceiling, max(0, ceiling-l.book(b).Outstanding(now))
}

// Claim returns what this node may use or have lent of its own base of budget b:
// the ceiling, or what is still lent if that is more, as after a cut. Before
// proof and in quarantine it is what is lent.
func (l *Ledger) Claim(now int64, b int) allocator.Rate {
	return max(l.Ceiling(now, b), l.book(b).Outstanding(now))
}

// HasBase reports whether the epochs give this node a part of some budget, whatever its
// standing and the votes on it.
func (l *Ledger) HasBase() bool {
	return slices.ContainsFunc(l.books.Listed(), func(b *loanbook.Book) bool { return b.Ceiling() > 0 })
}

// Lent returns the most that all lives of k may be using of this node's base of budget b
// at now. It changes nothing.
func (l *Ledger) Lent(now int64, b int, k NodeID) allocator.Rate {
	if int(k) >= l.peers.Len() {
		return 0
	}
	return l.book(b).LentAt(now, int(k))
}

// Borrowed returns what this node may use at now of k's base of budget b.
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

// Dealing reports whether a loan or a release is open between k and this node, in either
// direction. The two then need each other's rows.
func (l *Ledger) Dealing(k NodeID) bool { return l.books.HasOpenLoans(int(k), int(k)+1) }

// Quiet reports whether this node is dealing with nobody, and nobody needs its votes often.
func (l *Ledger) Quiet() bool { return !l.voter.Busy() && !l.books.HasOpenLoans(0, l.peers.Len()) }

// Leased is a loan in use: what may be enforced of it until an instant.
type Leased struct {
	Amount allocator.Rate
	End    int64 // lease clock
}

// Foresee returns what this node borrows of budget b from the publisher of r, and what
// merging r would make of it. Capacity passed on to other data planes, such as Envoys,
// cannot be taken back at once. The node then delays the row, which is safe because the
// network could cause the same delay.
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

// Freeze is the operator's kill switch. On, everything borrowed is given back at
// once, what is lent is recalled, and the node is outside the pool: it lends and
// borrows nothing and enforces its own base as loans come back. Publish at once.
func (l *Ledger) Freeze(on bool) {
	l.books.Freeze(on, l.peers.Own().Seq+1)
	l.tenure.Recount() // a frozen node takes no portion
}

// Frozen reports whether the kill switch is on.
func (l *Ledger) Frozen() bool { return l.books.Frozen() }

// Distrust stops or resumes all loans between this node and k. Use it when k's clock
// drifts by more than rule "drift-margin" allows. Loans from k are released at once.
// Loans to k are recalled and end with k's acknowledgement, which needs no clock. Either
// side alone makes the pair safe. k stays a member and a witness. Publish at once.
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
