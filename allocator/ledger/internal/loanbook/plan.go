package loanbook

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Planned is a loan that this node will grant in its next gossip message (row).
type Planned struct {
	To         int
	inc        uint64 // the borrower's incarnation
	want, give allocator.Rate
}

// ResetRequests clears the list of loans that this node intends to make. target is this node's own
// target rate, which new loans must leave unlent.
func (b *Book) ResetRequests(target allocator.Rate) { b.want, b.keep = b.want[:0], target }

// RequestLoan records that this node should lend amount, rounded down to the loan granularity, to
// the given node. Plan decides how much of it the next rows really lend.
func (b *Book) RequestLoan(to int, amount allocator.Rate) {
	if amount -= amount % b.granularity; amount > 0 {
		b.want = append(b.want, model.Loan{To: to, Amount: amount})
	}
}

// Requested returns the loans that this node intends to make (see RequestLoan). The caller must not
// modify them.
func (b *Book) Requested() []model.Loan { return b.want }

// Plan appends to dst[:0] the loans for this node's next row: those from RequestLoan, reduced so
// that new loans never raise the outstanding total above limit (rule "own-base-only"). Renewals of
// existing loans are granted first, because they add nothing to that total. The function borrower
// returns the incarnation of a node that may borrow, and 0 for any other node.
func (b *Book) Plan(now int64, limit allocator.Rate, borrower func(k int) uint64, dst []Planned) []Planned {
	dst = dst[:0]
	lacking := b.Outstanding(now) + b.keep - limit
	//mutant:own-base-only add $0.Borrowed($1)
	remaining := limit
	for _, w := range b.want {
		if inc := borrower(w.To); inc != 0 {
			// A recall stays in force as far as this node needs it for its own target. Recalls from other
			// borrowers do not replace it, because those may be dead. Waiting for their loans to expire
			// could leave the node without its base for two terms.
			renewable := b.renewable(w.To, inc, now)
			unrecalled := max(LoanTo(b.loans, w.To), renewable-lacking)
			x := Planned{w.To, inc, w.Amount, min(w.Amount, renewable, unrecalled, remaining)}
			remaining -= x.give
			dst = append(dst, x)
		}
	}
	//mutant:own-base-only add $0.Borrowed($1) at 1
	free := min(limit-b.Outstanding(now)-b.keep, remaining)
	kept := dst[:0]
	for _, x := range dst {
		if more := min(x.want-x.give, free); more > 0 {
			x.give += more
			free -= more
		}
		if x.give > 0 {
			kept = append(kept, x)
		}
	}
	return kept
}

// CoveredUntil returns the first time, from now on, at which this node would have lent more than
// the takeover votes allow it to use. It counts the outstanding loans until they expire, and the
// planned loans as if they never expired. It returns model.Forever if there is no such time.
func (b *Book) CoveredUntil(now int64, plan []Planned) int64 {
	from := now
	for _, s := range b.own {
		if s.Until <= from {
			continue
		}
		var out allocator.Rate
		for j := range b.out {
			out += b.LentAt(from, j)
		}
		for _, x := range plan {
			out += max(0, x.give-b.renewable(x.To, x.inc, from))
		}
		if out > s.Rate {
			return from
		}
		from = s.Until
	}
	return model.Forever
}

// PendingChange returns the total rate by which a new row with this ceiling and these planned loans
// would differ from the last row that this node published.
func (b *Book) PendingChange(ceiling allocator.Rate, plan []Planned) allocator.Rate {
	change := model.AddSat(b.releasedNow, distance(ceiling, b.pubCeiling))
	var renewed, listed allocator.Rate
	for _, x := range plan {
		had := LoanTo(b.loans, x.To)
		renewed += had
		change = model.AddSat(change, distance(x.give, had))
	}
	for _, x := range b.loans {
		listed += x.Amount
	}
	return model.AddSat(change, listed-renewed) // the loans that the new row would omit
}

func distance(a, b allocator.Rate) allocator.Rate { return max(a, b) - min(a, b) }

// Publish records the ceiling and the loans that this node's newest row lists.
func (b *Book) Publish(ceiling allocator.Rate, plan []Planned) {
	b.loans = b.loans[:0]
	b.pubCeiling = ceiling
	b.releasedNow = 0
	for _, x := range plan {
		b.loans = append(b.loans, model.Loan{To: x.To, Amount: x.give})
	}
	slices.SortFunc(b.loans, func(x, y model.Loan) int { return x.To - y.To })
}

// Unlist records that this node's newest row has no section for this budget.
func (b *Book) Unlist() { b.loans = nil }

// Published returns the loans in this node's newest row, sorted by borrower. The result is valid
// until the next Publish.
func (b *Book) Published() []model.Loan { return b.loans }

// LoanTo finds the amount lent to id in a list sorted by borrower.
func LoanTo(loans []model.Loan, id int) allocator.Rate {
	for i := range loans {
		if loans[i].To >= id {
			if loans[i].To == id {
				return loans[i].Amount
			}
			break
		}
	}
	return 0
}
