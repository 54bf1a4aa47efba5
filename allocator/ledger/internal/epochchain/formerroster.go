package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// This file implements rule "former-roster": after a membership change, half of the previous
// members must also record a restart, until all remaining members have activated the change.
//
// A remaining member that has not activated the change may still replace it by a forced removal
// (see Strayed). That removal is limited to fewer than half of the previous members, but those
// could include a restarted node and all its witnesses among the new members.

// FormerRosterKnows reports whether enough members of the previous roster have recorded this
// incarnation (rule "former-roster"). If most of them have left, it is enough that all nodes which
// could replace the change have recorded it. A node that lost its persisted state does not count
// itself, because it may have acknowledged the forced removal.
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

// TryDropFormerRoster stops applying rule "former-roster" to the current epoch, also for later
// incarnations, once no node can replace the epoch. It reports whether this call did so.
func (c *Chain) TryDropFormerRoster() bool {
	if !c.replaceable || !c.allRemainingMembers(c.cannotReplace) {
		return false
	}
	c.replaceable = false
	return true
}

// cannotReplace reports whether the publisher of r has activated the membership change, and did not
// declare this incarnation dead before that.
func (c *Chain) cannotReplace(r *peers.Row) bool {
	return c.KnowsThisIncarnation(r) && c.showsNewRoster(r)
}

// KnowsThisIncarnation reports whether row r is under the current epoch and lists this node's
// current incarnation.
func (c *Chain) KnowsThisIncarnation(r *peers.Row) bool {
	return r != nil && r.Epoch == c.cur.ID && r.Echo.Inc == c.peers.Own().Inc
}

// showsNewRoster reports whether the wait set in r shows that its publisher has activated the
// membership change.
func (c *Chain) showsNewRoster(r *peers.Row) bool {
	return c.ShowsActive(r) || slices.ContainsFunc(c.waitOf(r), c.cur.Joins)
}

// allRemainingMembers reports whether ok holds for the newest full row of every other node that is
// a member of both the current epoch and its parent.
func (c *Chain) allRemainingMembers(ok func(*peers.Row) bool) bool {
	for _, k := range c.cur.Roster {
		if k != c.cfg.Self && c.cur.Former.Has(k) && !ok(c.peers.FullRow(k)) {
			return false
		}
	}
	return true
}
