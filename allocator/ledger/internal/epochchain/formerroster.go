package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// The rule "former-roster": after a change of the roster, a restart must be known to
// half of the former roster too, until all who stayed have activated the change.
//
// A node that stayed and has not activated the change may still replace it by a
// forced removal (see Strayed). That removal is limited to fewer than half of the
// former roster, which may be a restarted node and all its witnesses in the new one.

// FormerRosterKnows reports whether this life satisfies the rule. Where most of the
// former roster has left, it is enough that all who could replace the change know it.
// A node without memory does not count itself: it may have acknowledged the removal.
func (c *Chain) FormerRosterKnows(witnesses model.Set, recovering bool) bool {
	if !c.replaceable {
		return true
	}
	know := 0
	for k, in := range c.cur.Former {
		if in && (k == c.cfg.Self && !recovering || witnesses.Has(k)) {
			know++
		}
	}
	return 2*know >= c.cur.Former.Count() || c.allRemainingMembers(c.KnowsThisIncarnation)
}

// TryDropFormerRoster ends the rule for the current epoch, for later lives too, and reports
// whether it has just done so.
func (c *Chain) TryDropFormerRoster() bool {
	if !c.replaceable || !c.allRemainingMembers(c.cannotReplace) {
		return false
	}
	c.replaceable = false
	return true
}

// cannotReplace reports whether the publisher of r has activated the change of the
// roster, and did not declare this life dead before that.
func (c *Chain) cannotReplace(r *peers.Row) bool {
	return c.KnowsThisIncarnation(r) && c.showsNewRoster(r)
}

// KnowsThisIncarnation reports whether r is under the current epoch and has heard of this life.
func (c *Chain) KnowsThisIncarnation(r *peers.Row) bool {
	return r != nil && r.Epoch == c.cur.ID && r.Echo.Inc == c.peers.Own().Inc
}

// showsNewRoster reports whether the wait set of r shows the change of the roster active.
func (c *Chain) showsNewRoster(r *peers.Row) bool {
	return c.ShowsActive(r) || slices.ContainsFunc(c.waitOf(r), c.cur.Joins)
}

// allRemainingMembers reports whether ok holds for the newest whole row of every other member
// of both rosters.
func (c *Chain) allRemainingMembers(ok func(*peers.Row) bool) bool {
	for _, k := range c.cur.Roster {
		if k != c.cfg.Self && c.cur.Former.Has(k) && !ok(c.peers.FullRow(k)) {
			return false
		}
	}
	return true
}
