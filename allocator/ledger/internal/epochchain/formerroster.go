package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// This file implements rule "former-roster": if a node restarts after a membership change, half of
// the previous members must also record its new incarnation. The rule applies until all remaining
// members have activated the change.
//
// The reason is that a member which has not activated the change may still replace it with a forced
// removal of dead nodes (see Strayed). A forced removal covers fewer than half of the previous
// members, but those could include the restarted node and all the peers that confirmed its restart.

// FormerRosterKnows reports whether at least half of the previous config epoch's members have
// recorded this node's current incarnation (rule "former-roster"). Since most of them may have
// left, it also returns true if all members of both epochs have recorded it; only they could still
// replace the membership change. This node counts towards the half unless it lost its persisted
// state, in which case it may have acknowledged such a replacement.
func (c *Chain) FormerRosterKnows(witnesses model.Set, recovering bool) bool {
	if !c.replaceable {
		return true
	}
	know := 0
	for k, in := range c.cur.Former {
		selfWithState := k == c.cfg.Self && !recovering
		if in && (selfWithState || witnesses.Has(k)) {
			know++
		}
	}
	return 2*know >= c.cur.Former.Count() || c.allRemainingMembers(c.KnowsThisIncarnation)
}

// TryDropFormerRoster checks whether any node could still replace the current config epoch. If none
// can, restarts under this epoch, including future ones, need no confirmation by the previous
// members (rule "former-roster"). It reports whether this call lifted that requirement.
func (c *Chain) TryDropFormerRoster() bool {
	if !c.replaceable || !c.allRemainingMembers(c.cannotReplace) {
		return false
	}
	c.replaceable = false
	return true
}

// cannotReplace reports whether the publisher of row r can no longer replace the current membership
// change: the publisher has activated the change, and did not declare this node's incarnation dead
// before doing so.
func (c *Chain) cannotReplace(r *peers.Row) bool {
	return c.KnowsThisIncarnation(r) && c.showsNewRoster(r)
}

// KnowsThisIncarnation reports whether row r is under the current epoch and lists this node's
// current incarnation.
func (c *Chain) KnowsThisIncarnation(r *peers.Row) bool {
	return r != nil && r.Epoch == c.cur.ID && r.Echo.Inc == c.peers.Own().Inc
}

// showsNewRoster reports whether the publisher of row r has activated the current membership
// change. The row's wait set then omits a removed member or lists a new one.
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
