package change

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// After a roster change, a member that starts without persisted state must also be confirmed by
// members of the previous roster (rule "former-roster"). If too many of those members have lost
// their own state, the confirmation never comes. The rule applies only until the next epoch, so the
// members end the wait by creating an epoch with unchanged configuration.

// stalledTerms is how many loan terms a restarted member may wait for its peers' confirmation
// before a new epoch is created to unblock it. Confirmation normally takes one round trip.
const stalledTerms = 2

// stalled records since when, and under which epoch, a reachable member has been waiting for its
// peers to confirm its start.
type stalled struct {
	epoch ledger.EpochID
	since int64
}

// repeatIfStalled creates an epoch with unchanged configuration if a member has waited too long for
// its peers to confirm its start. All members that do so create the same epoch. After an error it
// tries again at the next tick.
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

// proofStalls reports whether a member may be stuck after a restart: the active epoch changed the
// membership, and peers have not yet confirmed a member that lost its persisted state.
func (c *Tracker) proofStalls(now int64) bool {
	if heard, recovering := c.allLive(now); !heard || !recovering || c.lineage.cur.IsRoot() {
		return false
	}
	e := c.node.Epoch
	return len(e.Roster) != len(e.ParentRoster) ||
		slices.ContainsFunc(e.Roster, func(m ledger.Member) bool { return !slices.Contains(e.ParentRoster, m.ID) })
}

// allLive reports whether no change is pending and all members are reachable, so that another epoch
// could be activated. If so, it also reports whether any peer is recovering without persisted
// state.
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
