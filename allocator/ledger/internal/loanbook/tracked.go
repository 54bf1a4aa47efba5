package loanbook

import "slices"

// Most budgets have no loans most of the time. So Books keeps a list of the books that may have any,
// and the work for each row covers only those. A book that is not tracked has no loan in either
// direction, no release, and no loan that is requested or listed in this node's newest row.

// Track adds b to the tracked books. Call it whenever b borrows, lends or requests a loan.
func (s *Books) Track(b *Book) {
	if !b.tracked {
		s.tracked = append(s.tracked, b)
		b.tracked = true
	}
}

// Tracked returns the books that may have loans, in no particular order.
func (s *Books) Tracked() []*Book { return s.tracked }

// Tracked reports whether the book may have loans.
func (b *Book) Tracked() bool { return b.tracked }

// Untrack removes the books that have no loans from the tracked books.
func (s *Books) Untrack() {
	s.tracked = slices.DeleteFunc(s.tracked, func(b *Book) bool {
		b.tracked = len(b.want) > 0 || len(b.loans) > 0 || b.hasOpenLoans(0, s.nodes)
		return !b.tracked
	})
}

func (b *Book) hasOpenLoans(first, end int) bool {
	for k := first; k < end; k++ {
		if b.in[k].amount > 0 || b.caps[k].Seq != 0 || len(b.out[k]) > 0 {
			return true
		}
	}
	return false
}
