package ledger

import (
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// PendingAfter returns the value that Stored.Pending would have if the valid epoch e were adopted
// next. It changes nothing.
func (l *Ledger) PendingAfter(e *Epoch) *Pending {
	if e.ID == l.epoch.ID {
		return l.chain.Steady()
	}
	return l.chain.SteadyAfter(e.model())
}

// servePending raises the ceilings that need no activation. This incarnation must be proved.
func (l *Ledger) servePending(now int64) {
	if l.chain.IsActive() {
		return
	}
	raised := l.serveSteady(now)
	l.unpark()
	//mutant:own-fraction/withheld set true at 2
	if l.epoch.Scales && !l.books.Withheld() && l.books.Scale() {
		l.disk.Changed() // the saved ceilings follow the raise
		raised = true
	}
	if raised {
		l.tenure.Refresh()
	}
}

// serveSteady resumes the ceilings after a restart and opens added budgets, as far as the steady
// witnesses allow. It reports whether a ceiling has risen.
func (l *Ledger) serveSteady(now int64) (raised bool) {
	steady := l.chain.Steady()
	if steady == nil {
		return false
	}
	unopened := l.unopened(steady)
	if len(unopened) == 0 && !l.books.Withheld() {
		return false
	}
	witnesses := l.incarnation.SteadyWitnesses()
	if l.books.Withheld() {
		if !l.incarnation.MayResume(now, witnesses) {
			return false
		}
		l.books.Resume()
		raised = true
	}
	for _, i := range unopened {
		if l.majoritySupports(witnesses, i) {
			l.books.Listed()[i].Open()
			l.disk.Changed()
			raised = true
		}
	}
	return raised
}

// unopened returns the positions of the added budgets in which this node lacks its base.
func (l *Ledger) unopened(steady *epochchain.Steady) (positions []int) {
	if l.tenure.HandedOver() { // its peers may declare it dead without knowing of the budget
		return nil
	}
	for _, i := range steady.AddedIn(l.chain.Epoch()) {
		if b := l.books.Listed()[i]; b.Ceiling() < b.Base() {
			positions = append(positions, i)
		}
	}
	return positions
}

// majoritySupports reports whether more than half of the members, this node included, list the
// budget at position i as added (rule "added-by-majority").
//
// No node has a base of such a budget from the active epoch. But concurrent epochs may add the same
// budget with different bases. Any two majorities share a member, which adopted the lower epoch
// first and supports the higher one only if no base has risen (rule "added-only-falls"). So all
// ceilings fit the first epoch that found a majority. They also fit a lower epoch that is activated
// later, because the supporters have adopted that epoch too.
func (l *Ledger) majoritySupports(witnesses model.Set, i int) bool {
	votes := 1
	for k, in := range witnesses {
		//mutant:added-by-majority/any set true at 2
		if in && l.peers.FullRow(k).Support.Covers(i) {
			votes++
		}
	}
	//mutant:added-by-majority add 1 at 1
	return 2*votes > len(l.epoch.Roster)
}

// support returns the extension field for this node's next row.
func (l *Ledger) support() peers.Support {
	steady := l.chain.Steady()
	if steady == nil {
		return nil
	}
	return peers.NewSupport(steady.AddedIn(l.chain.Epoch()))
}
