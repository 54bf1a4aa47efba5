package loanbook

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Books holds the loan books of all budgets. The zero value is empty.
type Books struct {
	// books[:listed] are the loan books of the current config epoch's budgets, in the epoch's
	// order. The remaining books belong to budgets that the epoch removed, and are kept until their
	// loans end.
	books    []*Book
	tracked  []*Book // see Track
	listed   int
	nodes    int
	layouts  []*Layout
	frozen   bool
	withheld bool // see Withheld
}

// All returns the books of the current epoch, followed by those of removed budgets.
func (s *Books) All() []*Book { return s.books }

// Listed returns the books of the current epoch, in its order.
func (s *Books) Listed() []*Book { return s.books[:s.listed] }

// Named returns the book of a budget, or nil.
func (s *Books) Named(name string) *Book {
	for _, b := range s.books {
		if b.name == name {
			return b
		}
	}
	return nil
}

// Grow extends all books to n nodes.
func (s *Books) Grow(n int) {
	s.nodes = n
	for _, b := range s.books {
		b.grow(n)
	}
}

// Adopt makes e the current config epoch. self is this node's roster position in e, or -1. Existing
// loan books are matched to e's budgets by name, and the book of a budget that e removes is kept
// until e is activated. A lower base reduces the ceiling immediately; a higher base takes effect
// only on activation (rule "raise-last").
func (s *Books) Adopt(e *model.Epoch, self int, proved bool) {
	books := make([]*Book, 0, len(e.Budgets)+len(s.books))
	for i := range e.Budgets {
		spec := &e.Budgets[i]
		b := s.Named(spec.Name)
		if b == nil {
			b = &Book{name: spec.Name}
			b.grow(s.nodes)
		}
		if len(b.Demand) != spec.Classes {
			b.Demand = make([]allocator.Rate, spec.Classes)
		}
		b.index = i
		b.limit = spec.Limit()
		b.granularity = granularityOf(b.limit)
		b.base = 0
		if self >= 0 {
			b.base = spec.Base[self]
		}
		books = append(books, b)
	}
	for _, b := range s.books {
		if b.index >= len(books) || b.index < 0 || books[b.index] != b {
			b.index = -1
			b.base = 0
			b.want = nil
			books = append(books, b)
		}
	}
	s.books, s.listed = books, len(e.Budgets)
	s.bind(s.layouts...)
	for _, b := range s.books {
		//mutant:raise-last set #2
		b.ceiling = min(b.ceiling, b.base)
		b.withheld = min(b.withheld, b.base)
		//mutant:own-fraction set #2
		b.fraction = Smaller(b.fraction, b.CurrentFraction())
	}
	//mutant:no-carry-over set false
	if !proved {
		s.Withhold() // the ceilings may come from an old epoch and have been reassigned since
	}
}

// Withhold sets all ceilings to 0 (rule "no-carry-over"), and keeps their values for Resume.
func (s *Books) Withhold() {
	s.withheld = true
	for _, b := range s.books {
		b.ceiling, b.withheld = 0, b.Kept()
	}
}

// Withheld reports whether Withhold has been called since the last Resume or activation.
func (s *Books) Withheld() bool { return s.withheld }

// DropWithheld discards the values that Withhold kept, so that only an activation raises the
// ceilings again.
func (s *Books) DropWithheld() {
	for _, b := range s.books {
		b.withheld = 0
		if s.withheld {
			b.fraction = Fraction{}
		}
	}
}

// Resume undoes Withhold.
func (s *Books) Resume() {
	s.withheld = false
	for _, b := range s.books {
		b.ceiling = b.Kept()
		b.withheld = 0
		b.changed = true
	}
}

// Recalled reports whether, in every budget, this node's outstanding loans fit its ceiling, both
// now and after the current takeover votes expire (rules "recall-before-ack" and "both-rosters").
func (s *Books) Recalled(now int64) bool {
	for _, b := range s.books {
		//mutant:recall-before-ack set false
		if b.Outstanding(now) > b.OwnAt(now) {
			return false
		}
		//mutant:both-rosters/loans set false
		if b.CoveredUntil(now, nil) != model.Forever {
			return false
		}
	}
	return true
}

// Activate raises each budget's ceiling (the capacity that this node may use or lend) to the base
// that the current config epoch assigns to this node.
func (s *Books) Activate() {
	s.books = s.Listed() // drop the books of removed budgets; their loans ended before this node acknowledged the epoch
	s.tracked = slices.DeleteFunc(s.tracked, func(b *Book) bool { return b.index < 0 })
	s.bind(s.layouts...)
	s.withheld = false
	for _, b := range s.books {
		b.ceiling, b.withheld = b.base, 0
		b.fraction = b.CurrentFraction()
	}
}

// Restore sets a budget's ceiling and fraction to the values that the previous incarnation persisted,
// limited to those of the current epoch.
func (s *Books) Restore(name string, ceiling allocator.Rate, f Fraction) {
	if b := s.Named(name); b != nil {
		b.ceiling, b.withheld = min(ceiling, b.base), 0
		b.fraction = Smaller(f, b.CurrentFraction())
	}
}

// Restart clears the books for a new incarnation. Only the demand stays.
func (s *Books) Restart() {
	s.books = s.Listed()
	s.tracked = nil
	s.withheld = false
	s.bind(s.layouts...)
	for _, b := range s.books {
		*b = Book{Demand: b.Demand, name: b.name, granularity: b.granularity, index: b.index, base: b.base, limit: b.limit}
		b.grow(s.nodes)
	}
}

// DropBorrowed stops the use of all borrowed capacity, for an incarnation that has been superseded.
func (s *Books) DropBorrowed() {
	for _, b := range s.books {
		clear(b.in)
	}
}

// Freeze stops or resumes all lending and borrowing. Stopping also releases all borrowed capacity,
// which this node announces in its next row. next is that row's sequence number.
func (s *Books) Freeze(on bool, next uint64) {
	s.frozen = on
	if on {
		for k := range s.nodes {
			s.Release(k, next)
		}
	}
}

// Frozen reports whether lending and borrowing are stopped.
func (s *Books) Frozen() bool { return s.frozen }

// Release gives up all capacity borrowed from lender, in every budget. next is the sequence number
// of this node's next row, which will announce the release.
func (s *Books) Release(lender int, next uint64) {
	for _, b := range s.books {
		b.Release(lender, 0, next)
	}
}

// MarkChanged makes the next TakeChanged of every book return true.
func (s *Books) MarkChanged() {
	for _, b := range s.books {
		b.changed = true
	}
}

// BorrowedFrom returns how much is borrowed from k over all budgets, expired or not.
func (s *Books) BorrowedFrom(k int) (total allocator.Rate) {
	for _, b := range s.tracked {
		if k >= 0 && k < s.nodes {
			total = model.AddSat(total, b.in[k].amount)
		}
	}
	return total
}

// LendsTo reports whether any book still lists a loan to k.
func (s *Books) LendsTo(k int) bool {
	return slices.ContainsFunc(s.tracked, func(b *Book) bool { return len(b.out[k]) > 0 })
}

// HasOpenLoans reports whether a loan or a release is outstanding with any node in the range
// [first, end).
func (s *Books) HasOpenLoans(first, end int) bool {
	return slices.ContainsFunc(s.tracked, func(b *Book) bool { return b.hasOpenLoans(first, min(end, s.nodes)) })
}

// NextEvent returns when the next outstanding loan from this node expires.
func (s *Books) NextEvent(now int64) int64 {
	next := int64(model.Forever)
	for _, b := range s.tracked {
		b.Outstanding(now)
		next = min(next, model.Ahead(now, b.outUntil))
	}
	return next
}
