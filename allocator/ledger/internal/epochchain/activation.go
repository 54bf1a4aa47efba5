package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// MayActivate reports whether the adopted epoch is not yet active, and all nodes in its wait set
// have acknowledged it (rule "raise-last").
func (c *Chain) MayActivate(now int64) bool {
	if !c.acked || c.IsActive() {
		return false
	}
	w := c.WaitClosure()
	for k, in := range w {
		if in && k != c.cfg.Self && (!c.HasAcked(now, k) || c.MayHideRestart(k, w)) {
			return false
		}
	}
	return c.NoRestartMissed(w)
}

// NoRestartMissed reports whether activation cannot have missed the restart of a node in w.
func (c *Chain) NoRestartMissed(w model.Set) bool {
	//mutant:stale-ack set false
	if !c.incarnationsClosed(w) {
		return false
	}
	//mutant:rival-change set true
	return c.IsActive() || !c.rivalMayHideRestart(w)
}

// WaitClosure returns the nodes that must acknowledge the current epoch: this node's wait set plus,
// transitively, the wait sets that its members published under that epoch. That adds the members of
// concurrent epochs which this node never saw (rule "wait-set"). Once a member has activated the
// epoch, the removed nodes have acknowledged it and may have stopped, so only the members and the
// nodes declared dead remain.
func (c *Chain) WaitClosure() model.Set {
	if c.cur.Auto && c.seenActive == c.cur.ID {
		return slices.Clone(c.cur.Members)
	}
	if c.someMemberShows(c.ShowsActive) {
		w := slices.Clone(c.cur.Members)
		for k := range c.cur.Forced {
			if c.wait.Has(k) {
				w.Add(k)
			}
		}
		return w
	}
	w := slices.Clone(c.wait)
	for grown := true; grown; {
		grown = false
		for k := range c.peers.Len() {
			r := c.peers.Row(k)
			if r == nil || !w.Has(k) || r.Epoch != c.cur.ID {
				continue
			}
			for _, x := range c.waitOf(r) {
				//mutant:wait-set set false
				if !w.Has(x) {
					w.Add(x)
					grown = true
				}
			}
		}
	}
	return w
}

// waitOf returns the wait set that row r carries. The result is valid until the next call.
func (c *Chain) waitOf(r *peers.Row) []int {
	c.scratch = r.AppendWait(c.scratch[:0])
	return c.scratch
}

// Announced returns the wait set in the form that rows carry. New members are listed only after
// activation, so that peers can detect the activation from the row. Every node under this epoch
// waits for the new members anyway.
func Announced[ID ~int32](c *Chain) []ID {
	ids, active := make([]ID, 0, c.wait.Count()), c.IsActive()
	for k, in := range c.wait {
		if in && (active || !c.cur.Joins(k)) {
			ids = append(ids, ID(k))
		}
	}
	return ids
}

// ShowsActive reports whether a row under the current epoch shows that its publisher has
// activated it: its wait set omits a node that the epoch removes.
func (c *Chain) ShowsActive(r *peers.Row) bool {
	if len(c.cur.Removed) == 0 {
		return false
	}
	wait := c.waitOf(r)
	return len(wait) > 0 && slices.ContainsFunc(c.cur.Removed, func(k int) bool { return !slices.Contains(wait, k) })
}

// someMemberShows reports whether ok holds for the newest full row of any member that is under the
// current epoch.
func (c *Chain) someMemberShows(ok func(*peers.Row) bool) bool {
	return slices.ContainsFunc(c.cur.Roster, func(k int) bool {
		r := c.peers.FullRow(k)
		return r != nil && r.Epoch == c.cur.ID && ok(r)
	})
}

// HasAcked reports whether k counts as having acknowledged the current epoch. Both its newest row
// and its newest full row must acknowledge it (rule "exact-epoch"). A node that was declared dead
// counts once its loans have expired (rule "force-waits").
func (c *Chain) HasAcked(now int64, k int) bool {
	if c.ForcedOut(k) {
		//mutant:force-waits set true
		return now >= c.ForceEnd()
	}
	r, f := c.peers.Row(k), c.peers.FullRow(k)
	//mutant:exact-epoch set !#1.Less(#2) at 3
	//mutant:exact-epoch/hash set #1.Version == #2.Version at 3
	return r != nil && r.Inc >= c.peers.Floor(k) && r.Epoch == c.cur.ID && r.Acked &&
		f != nil && (f.Seq == r.Seq || f.Epoch == c.cur.ID && f.Acked)
}

// ForcedOut reports whether the operator has declared every known incarnation of k dead (rule
// "force-one-life").
func (c *Chain) ForcedOut(k int) bool {
	inc, forced := c.cur.Forced[k]
	//mutant:force-one-life set true at 2
	return forced && c.peers.Floor(k) <= inc
}

// ForceEnd returns when the loans of the nodes declared dead have expired. This node may not know
// their terms. But no borrower uses a loan for longer than its own term, and a row of every
// borrower arrives before activation, so the longest term in those rows is enough.
func (c *Chain) ForceEnd() int64 { return c.adoptedAt + c.cfg.LeaseWait(c.peers.LongestTerm()) }

// incarnationsClosed reports whether no row mentions a later incarnation of a node in w than the
// one that acknowledged the epoch or was declared dead (rules "stale-ack" and "force-one-life").
func (c *Chain) incarnationsClosed(w model.Set) bool {
	for x, in := range w {
		if !in {
			continue
		}
		known := c.knownIncarnation(x)
		for k := range w {
			if r := c.peers.FullRow(k); r != nil && w[k] && r.HeardOf(x).Inc > known {
				return false
			}
		}
	}
	return true
}

// knownIncarnation returns the incarnation of x that an activation takes into account.
func (c *Chain) knownIncarnation(x int) uint64 {
	if x == c.cfg.Self {
		return c.peers.Own().Inc
	}
	//mutant:force-one-life set min(#, 1) << 63
	inc := c.cur.Forced[x]
	if r := c.peers.Row(x); r != nil {
		inc = max(inc, r.Inc)
	}
	return inc
}

// MayHideRestart reports whether k's acknowledgement does not count because k lost its persisted
// state (rule "lost-witness"). It counts only once k is proved, or once all other nodes in w have
// recorded k's current incarnation.
//
// Before it lost its state, k may have been the only node with a record of a restart of some node
// x. If x has recorded k's current incarnation, any later incarnation of x began too late for that.
// A node that was declared dead has usually recorded nothing, so in that case k must be proved.
func (c *Chain) MayHideRestart(k int, w model.Set) bool {
	r := c.peers.FullRow(k)
	//mutant:lost-witness set # || len($0.cur.Forced) > 0
	//mutant:lost-witness/unforced set # || len($0.cur.Forced) == 0
	if r == nil || !r.Recovering || c.ForcedOut(k) {
		return false
	}
	for x, in := range w {
		if row := c.peers.FullRow(x); in && x != k && x != c.cfg.Self && (row == nil || row.HeardOf(k).Inc != r.Inc) {
			return true
		}
	}
	return false
}

// rivalMayHideRestart implements rule "rival-change": an epoch that replaces a concurrent change
// (its rival) is activated only when all nodes in w have recorded each other's current
// incarnations.
//
// The rival may be in force somewhere, with different members. A node can acknowledge this epoch,
// lose its persisted state and restart under the rival. If its witnesses lose their state too, the
// members of this epoch may prove them without any record of that restart. So their proof is not
// enough here. But the node's old acknowledgement cannot list the witnesses' new incarnations,
// which this check detects.
func (c *Chain) rivalMayHideRestart(w model.Set) bool {
	if !c.hasRival(w) || c.someMemberShows(c.showsNewRoster) {
		return false
	}
	counted := func(k int) bool { return w[k] && (k == c.cfg.Self || !c.ForcedOut(k)) }
	for x := range w {
		if x == c.cfg.Self || !counted(x) {
			continue
		}
		for k := range w {
			if row := c.peers.FullRow(x); k != x && counted(k) && (row == nil || row.HeardOf(k).Inc != c.knownIncarnation(k)) {
				return true
			}
		}
	}
	return false
}

// hasRival reports whether the current epoch was created to replace a concurrent change, or waits
// for a node that only a concurrent change lists.
func (c *Chain) hasRival(w model.Set) bool {
	for k, in := range w {
		if in && !c.cur.Members.Has(k) && !c.cur.Former.Has(k) {
			return true
		}
	}
	return c.cur.Parent != model.EpochID{} && c.cur.ID.Version > c.cur.Parent.Version+1
}
