package ledger

import (
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Pending summarizes the epochs that a node has adopted since its last activation. It exists only
// while the node is steady: all those epochs are children of the active one, keep its members and
// weights, and declare no node dead (rule "steady"). A steady node can resume its ceilings after a
// restart, and serve added budgets, although an unreachable member keeps the change from being
// activated. A Pending is immutable.
type Pending struct {
	// Added lists, in the adopted epoch's order, the budgets that the active epoch lacks and in which
	// no base has risen since this node first saw them (rule "added-only-falls").
	Added []string `json:"added,omitempty"`
	// Dropped lists the budgets that the adopted epoch lacks, but the active or a pending epoch has.
	Dropped []string `json:"dropped,omitempty"`
	// Retuned lists the budgets whose takeover may differ between those epochs, in its setting or in
	// the bases to which it applies (rule "resume-with-votes").
	Retuned []string `json:"retuned,omitempty"`
	// Resized lists those of the retuned budgets that differ only in their bases.
	Resized []string `json:"resized,omitempty"`
	// Least bounds the portions in the retuned budgets that have takeover in all those epochs (rule
	// "least-portions").
	Least []model.Least `json:"least,omitempty"`
}

// PendingAfter returns the value that Stored.Pending would have if the valid epoch e were adopted
// next. It changes nothing.
func (l *Ledger) PendingAfter(e *Epoch) *Pending {
	if e.ID == l.epoch.ID {
		return (*Pending)(l.chain.Steady())
	}
	return (*Pending)(l.chain.SteadyAfter(e.model()))
}

// servePending raises the ceilings that need no activation. This incarnation must be proved.
func (l *Ledger) servePending(now int64) {
	if l.chain.IsActive() {
		return
	}
	raised := l.serveSteady(now)
	//mutant:own-fraction/withheld set true at 2
	if l.epoch.Scales && !l.books.Withheld() && l.books.Scale() {
		l.disk.Changed() // an older release resumes the saved ceilings, and does not scale them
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
