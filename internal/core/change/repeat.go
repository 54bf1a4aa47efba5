package change

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// After a roster change, a member without persisted state must also be confirmed by members of the
// previous roster (rule "former-roster"). If too many of those have lost their state, that never
// happens. The rule applies only until the next epoch, so the members then create an epoch with
// unchanged configuration.

// stalledTerms is how many loan terms a member may stay unconfirmed before the epoch is repeated.
// Confirmation normally takes one round trip.
const stalledTerms = 2

// stalled records since when a reachable member has stayed unconfirmed under an epoch.
type stalled struct {
	epoch ledger.EpochID
	since int64
}

// repeatIfStalled creates an epoch with unchanged configuration if a member has stayed unconfirmed
// for too long. All members that do so create the same epoch. An error is retried at the next tick.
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

// proofStalls reports whether the active epoch changed the roster, and some member is still
// unconfirmed and without persisted state.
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
