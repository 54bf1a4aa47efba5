package ledger

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// This file implements rule "restored-by-majority". A pending epoch may remove a budget, and a later one bring it
// back, as a rollback does. A steady node parks its fraction meanwhile, and may use it again.
//
// The fraction is at most the node's fraction in every epoch that has the budget and may be active, so rule
// "own-fraction" covers those. The remaining case is that another node has activated the removal, and treats the
// budget as added, with other bases. That needs a majority that is steady under a child of the removal. A node
// therefore waits for a majority that is steady under its own epoch, none of which can ever be that.
//
// Only the part that needs no takeover votes is parked, because the state does not say which votes the rest needs.

// park saves the fractions of the budgets that next removes, and limits the parked ones to those of next. It must be
// called just before next is adopted.
func (l *Ledger) park(next *model.Epoch) {
	var parked []StoredFraction
	steady := l.chain.Steady()
	if steady != nil {
		parked = slices.Clone(l.parked)
	}
	for _, b := range l.books.Listed() {
		stays := slices.ContainsFunc(next.Budgets, func(x model.Budget) bool { return x.Name == b.Name() })
		otherTakeover := steady != nil && slices.Contains(steady.Retuned, b.Name()) && !slices.Contains(steady.Resized, b.Name())
		if f := b.Fraction(); !stays && f.Base > 0 && !otherTakeover {
			hard := model.Fraction(f.Base, allocator.Rate(l.tenure.HardPPM(b)), allocator.Rate(allocator.Whole))
			parked = append(parked, StoredFraction{b.Name(), hard, f.Limit})
		}
	}
	l.parked = parked
}

// limitParked must be called when an epoch has been adopted.
func (l *Ledger) limitParked() {
	if l.chain.Steady() == nil {
		l.parked = nil
	}
	for i, p := range l.parked {
		if b := l.books.Named(p.Budget); b != nil && b.Index() >= 0 {
			f := loanbook.Smaller(loanbook.Fraction{Base: p.Base, Limit: p.Limit}, b.CurrentFraction())
			l.parked[i].Base, l.parked[i].Limit = f.Base, f.Limit
		}
	}
	l.parked = slices.DeleteFunc(l.parked, func(p StoredFraction) bool { return p.Base == 0 })
}

// unpark gives the budgets that have returned their fractions back, if a majority is steady under the adopted epoch.
func (l *Ledger) unpark() {
	returned := func(p StoredFraction) bool {
		b := l.books.Named(p.Budget)
		return b != nil && b.Index() >= 0
	}
	if !slices.ContainsFunc(l.parked, returned) || l.chain.Steady() == nil || l.books.Withheld() || l.tenure.Returning() || l.tenure.HandedOver() {
		return
	}
	votes := 1
	for k, in := range l.incarnation.SteadyWitnesses() {
		if in && l.peers.FullRow(k).Epoch == l.epoch.ID {
			votes++
		}
	}
	//mutant:restored-by-majority set false
	if 2*votes <= len(l.epoch.Roster) {
		return
	}
	for _, p := range l.parked {
		if returned(p) {
			l.books.Restore(p.Budget, 0, loanbook.Fraction{Base: p.Base, Limit: p.Limit})
		}
	}
	l.parked = slices.DeleteFunc(slices.Clone(l.parked), returned)
	l.disk.Changed()
}
