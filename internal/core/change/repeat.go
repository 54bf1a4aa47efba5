package change

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// After a change of the roster, a member without memory also needs witnesses from the former
// roster (rule "former-roster"). If too many of those have lost their memory, it never gets them.
// The rule ends with the next epoch, so the members then make one with the same content.

// stalledTerms is how long a member may stay unproved first. A proof takes a round trip.
const stalledTerms = 2

// stalled is since when a member has been heard under an epoch, and has stayed unproved.
type stalled struct {
	epoch ledger.EpochID
	since int64
}

// repeatIfStalled makes that epoch. All members that do so make the same one, and an error is
// retried at the next tick.
func (c *Tracker) repeatIfStalled(now int64) {
	if id := c.node.Epoch.ID; c.stalled.epoch != id || !c.proofStalls(now) {
		c.stalled = stalled{id, now}
	}
	if now-c.stalled.since < stalledTerms*int64(c.node.Term) {
		return
	}
	if r, err := c.derive(now, epoch.Edit{Document: c.Document().Clone()}, false); err == nil {
		_ = c.commit(now, r)
	}
}

// proofStalls reports whether a member has no memory, under an active change of the roster.
func (c *Tracker) proofStalls(now int64) bool {
	if heard, recovering := c.allLive(now); !heard || !recovering || c.lineage.cur.IsRoot() {
		return false
	}
	e := c.node.Epoch
	return len(e.Roster) != len(e.ParentRoster) ||
		slices.ContainsFunc(e.Roster, func(m ledger.Member) bool { return !slices.Contains(e.ParentRoster, m.ID) })
}

// allLive reports whether no change is under way and all members are heard, so that another
// epoch could be activated. If so, it also reports whether any of them has no memory.
func (c *Tracker) allLive(now int64) (heard, recovering bool) {
	e, led := c.node.Epoch, c.node.Ledger
	if !led.MayEdit() || c.lineage.top != c.lineage.cur {
		return false, false
	}
	for _, m := range e.Roster {
		if m.ID == c.node.ID {
			continue
		}
		row := led.PeerRow(m.ID)
		if !led.Live(now, m.ID) || row.Epoch != e.ID {
			return false, false
		}
		recovering = recovering || row.Recovering
	}
	return true, recovering
}
