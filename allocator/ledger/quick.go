package ledger

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// This file implements rule "quick-hard-part". A member that dies during a change of the roster leaves the
// others not steady, so no witness can show that their ceilings are still their own. A quick restart needs no
// such proof, because no operator can have declared the node dead (rule "quick-restart"). But the state lacks
// the rosters whose votes the previous incarnation needed, so the node resumes only what needs no votes.

// storedHardParts returns the value of [Stored].HardPPM.
func (l *Ledger) storedHardParts() (parts []int64) {
	if l.chain.IsActive() || l.chain.Steady() != nil || !l.listed {
		return nil
	}
	for _, b := range l.books.Listed() {
		ppm := l.tenure.HardPPM(b)
		if l.hardUnder == l.epoch.ID { // the ceiling has no soft part left
			ppm = allocator.Whole
		}
		parts = append(parts, ppm)
	}
	return parts
}

// resumeHardParts restores the part of each ceiling that s.HardPPM names.
func (l *Ledger) resumeHardParts(s *Stored) {
	l.restoreCeilings(s)
	for _, b := range l.books.Listed() {
		hard := func(r allocator.Rate) allocator.Rate {
			return model.Fraction(r, allocator.Rate(s.HardPPM[b.Index()]), allocator.Rate(allocator.Whole))
		}
		f := b.Fraction()
		l.books.Restore(b.Name(), hard(b.Ceiling()), loanbook.Fraction{Base: hard(f.Base), Limit: f.Limit})
	}
	l.hardUnder = l.epoch.ID
	l.books.Resume()
	l.tenure.Refresh()
}

// continuesUnsteady reports whether the ceilings of a quick restart survive the change of nodes that was just
// adopted, as they would in a process that was only paused. That is the case of the member that died.
func (l *Ledger) continuesUnsteady() bool {
	_, dead := l.epoch.Forced[l.cfg.Self]
	//mutant:quick-hard-part/adopted set true at 1
	return l.incarnation.Quick() && l.listed && !dead && l.chain.Steady() == nil && !l.chain.Strayed()
}
