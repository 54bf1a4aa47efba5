package entitlement

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// This file implements rule "both-rosters". Before a node acknowledges a config epoch, it binds
// itself to it: until the next activation it also needs majorities of that epoch's members, and
// uses the minimum capacity that any of its bound epochs gives it. An activation needs every
// acknowledgement, so all nodes that rely on votes at the same time have a membership roster in
// common.

// electorate is a config epoch from whose members this node needs majorities.
type electorate struct {
	epoch *model.Epoch
	self  int  // roster position, or -1
	votes bool // the epoch has takeover and lists this node
}

func (t *Tenure) currentElectorate() electorate {
	e, self := t.chain.Epoch(), t.chain.Position()
	//mutant:both-rosters set # && $0.chain.IsActive()
	votes := self >= 0 && e.Takeover
	return electorate{e, self, votes}
}

// takeoverOf returns the epoch's entry for b, or nil if b has no takeover for this node there.
func (r electorate) takeoverOf(b *loanbook.Book) *model.Budget {
	if !r.votes {
		return nil
	}
	list, i := r.epoch.Budgets, b.Index()
	if i < 0 || i >= len(list) || list[i].Name != b.Name() {
		i = slices.IndexFunc(list, func(x model.Budget) bool { return x.Name == b.Name() })
	}
	if i < 0 || !list[i].Takeover {
		return nil
	}
	return &list[i]
}

// majorityOf returns the time until which more than half of the votes of e's members are valid
// (rule "majority").
func (t *Tenure) majorityOf(e *model.Epoch, end func(voter int) int64) int64 {
	t.sorted = t.sorted[:0]
	for _, k := range e.Roster {
		t.sorted = append(t.sorted, end(k))
	}
	//mutant:majority set false
	if e.Tie >= 0 {
		t.sorted = append(t.sorted, t.sorted[e.Tie])
	}
	slices.Sort(t.sorted)
	return t.sorted[len(t.sorted)/2]
}

// majority returns the earliest majorityOf over all epochs from whose members this node needs a
// majority.
func (t *Tenure) majority(end func(voter int) int64) int64 {
	until := int64(model.Forever)
	for _, r := range t.rosters {
		if r.votes {
			until = min(until, t.majorityOf(r.epoch, end))
		}
	}
	return until
}

// Votes returns the number of alive votes for this node and the size of a majority, in the
// membership roster with the smallest margin.
func (t *Tenure) Votes(now int64) (fewest, of int) {
	for _, r := range t.rosters {
		votes, needed := 0, len(r.epoch.Roster)/2+1
		for i, k := range r.epoch.Roster {
			if now < t.support(k) {
				if votes++; i == r.epoch.Tie {
					votes++
				}
			}
		}
		if r.votes && (of == 0 || votes-needed < fewest-of) {
			fewest, of = votes, needed
		}
	}
	return fewest, of
}

// InForce reports whether this node depends on the votes of any epoch with takeover.
func (t *Tenure) InForce() bool {
	return slices.ContainsFunc(t.rosters, func(r electorate) bool { return r.votes })
}

// rostersComplete reports whether t.rosters begins with the active epoch.
func (t *Tenure) rostersComplete() bool {
	return len(t.rosters) > 0 && t.rosters[0].epoch.ID == t.chain.Active()
}

// Unbound reports whether the adopted epoch is still missing from the epochs whose majorities this
// node needs.
func (t *Tenure) Unbound() bool {
	return t.counting() && (len(t.rosters) == 0 || t.rosters[len(t.rosters)-1].epoch != t.chain.Epoch())
}

func (t *Tenure) bindRoster() {
	t.rosters, t.stale = append(t.rosters, t.currentElectorate()), true
	t.books.MarkChanged()
}

// TryBind adds the adopted epoch to those whose majorities this node needs, once readyToBind allows
// it.
func (t *Tenure) TryBind(now int64) {
	if !t.Unbound() || t.incarnation.Quarantined() || !t.readyToBind(now) {
		return
	}
	if !t.InForce() && t.chain.Epoch().Takeover {
		if t.disk.SavesFailing() {
			return
		}
		t.disk.Changed() // InForce changes, and is part of the persisted state
	}
	t.bindRoster()
}

// readyToBind returns false while requiring a majority of the adopted epoch would leave capacity
// idle, and the epoch could not be activated yet anyway. Safety does not depend on this delay.
func (t *Tenure) readyToBind(now int64) bool {
	r := t.currentElectorate()
	switch {
	case !t.incarnation.Usable() || !r.votes || now >= t.until || t.handedOver:
		return true
	case len(r.epoch.Forced) > 0 && t.absent > 0 && now < t.chain.ForceEnd():
		return false
	}
	// Turn takeover on only once every member has adopted the epoch, since a member may be unable
	// to read it.
	known := !slices.ContainsFunc(r.epoch.Roster, func(k int) bool {
		row := t.peers.Row(k)
		return k != t.cfg.Self && !t.chain.ForcedOut(k) && (row == nil || row.Epoch != r.epoch.ID)
	})
	if now < t.majorityOf(r.epoch, t.support) {
		return known || t.InForce()
	}
	return known && now >= t.chain.AdoptedAt()+3*t.cfg.LeaseWait(t.cfg.Term) // the votes may never come
}

// Adopt updates the vote counts after a new epoch is adopted.
func (t *Tenure) Adopt(now int64) {
	if !t.incarnation.Proved() {
		t.rosters = nil // rule "no-carry-over"
	}
	for k := range t.nodes {
		t.nodes[k].leftVotes = nil // a handover counts only under its epoch
	}
	t.stale = true
	t.Tally(now)
}

// Activate must be called when an epoch is activated. Afterwards this node needs majorities only of
// that epoch's members.
func (t *Tenure) Activate() {
	if t.counting() {
		t.rosters = nil
		t.bindRoster()
		t.Tally(t.now)
	}
}
