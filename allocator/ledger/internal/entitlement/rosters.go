package entitlement

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Rule "both-rosters". A node binds itself to an epoch before it acknowledges it. From
// then until an activation it needs the majorities of that roster too, and uses the least
// that any of the epochs gives it. An activation needs every acknowledgement, so all nodes
// that use votes at one time have a roster in common.

// electorate is an epoch that binds this node.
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

// majorityOf returns until when more than half of a roster's votes last (rule "majority").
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

// majority is the earliest of majorityOf over the rosters that bind this node.
func (t *Tenure) majority(end func(voter int) int64) int64 {
	until := int64(model.Forever)
	for _, r := range t.rosters {
		if r.votes {
			until = min(until, t.majorityOf(r.epoch, end))
		}
	}
	return until
}

// Votes returns the votes for this node and those needed, in the roster where it has the
// fewest to spare.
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

// InForce reports whether an epoch with takeover binds this node.
func (t *Tenure) InForce() bool {
	return slices.ContainsFunc(t.rosters, func(r electorate) bool { return r.votes })
}

// rostersComplete reports whether the rosters begin with the active epoch's.
func (t *Tenure) rostersComplete() bool {
	return len(t.rosters) > 0 && t.rosters[0].epoch.ID == t.chain.Active()
}

// Unbound reports whether this node has yet to bind itself to the adopted epoch.
func (t *Tenure) Unbound() bool {
	return t.counting() && (len(t.rosters) == 0 || t.rosters[len(t.rosters)-1].epoch != t.chain.Epoch())
}

func (t *Tenure) bindRoster() {
	t.rosters, t.stale = append(t.rosters, t.currentElectorate()), true
	t.books.MarkChanged()
}

// TryBind binds this node to the adopted epoch when it is time.
func (t *Tenure) TryBind(now int64) {
	if !t.Unbound() || t.incarnation.Quarantined() || !t.readyToBind(now) {
		return
	}
	if !t.InForce() && t.chain.Epoch().Takeover {
		if t.disk.SavesFailing() {
			return
		}
		t.disk.Changed() // InForce is stored
	}
	t.bindRoster()
}

// readyToBind delays the step while it would leave capacity idle, and the epoch could not
// be activated anyway. It has no bearing on the sum.
func (t *Tenure) readyToBind(now int64) bool {
	r := t.currentElectorate()
	switch {
	case !t.incarnation.Usable() || !r.votes || now >= t.until || t.handedOver:
		return true
	case len(r.epoch.Forced) > 0 && t.absent > 0 && now < t.chain.ForceEnd():
		return false
	}
	// A member that cannot read the epoch must not put takeover in force for the others.
	known := !slices.ContainsFunc(r.epoch.Roster, func(k int) bool {
		row := t.peers.Row(k)
		return k != t.cfg.Self && !t.chain.ForcedOut(k) && (row == nil || row.Epoch != r.epoch.ID)
	})
	if now < t.majorityOf(r.epoch, t.support) {
		return known || t.InForce()
	}
	return known && now >= t.chain.AdoptedAt()+3*t.cfg.LeaseWait(t.cfg.Term) // the votes may never come
}

// Adopt follows the adoption of an epoch.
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

// Activate follows an activation: from now on only the adopted epoch binds this node.
func (t *Tenure) Activate() {
	if t.counting() {
		t.rosters = nil
		t.bindRoster()
		t.Tally(t.now)
	}
}
