package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// MayActivate reports whether the adopted config epoch is ready to be activated: it is not active
// yet, and every node that must acknowledge it has done so (rule "raise-last").
func (c *Chain) MayActivate(now int64) bool {
	if !c.acked || c.IsActive() {
		return false
	}
	w := c.WaitClosure()
	for k, in := range w {
		if !in || k == c.cfg.Self {
			continue
		}
		if !c.HasAcked(now, k) || c.MayHideRestart(k, w) {
			return false
		}
	}
	return c.NoRestartMissed(w)
}

// NoRestartMissed reports whether the acknowledgements of the nodes in w are known to be current:
// none of those nodes can have restarted unnoticed since it acknowledged the config epoch.
func (c *Chain) NoRestartMissed(w model.Set) bool {
	//mutant:stale-ack set false
	if !c.incarnationsClosed(w) {
		return false
	}
	//mutant:rival-change set true
	return c.IsActive() || !c.rivalMayHideRestart(w)
}

// WaitClosure returns the nodes that must acknowledge the current config epoch. It starts with this
// node's wait set, and transitively adds the wait sets that those nodes published under the same
// epoch. The result thus includes the members of concurrent epochs that this node never received
// (rule "wait-set").
//
// Once any member has activated the epoch, the result is only the epoch's members and the nodes
// declared dead. The removed nodes must have acknowledged by then, and may have stopped.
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

// waitOf returns the wait set in row r: the nodes whose acknowledgement of the config epoch r's
// publisher requires. The result is valid until the next call.
func (c *Chain) waitOf(r *peers.Row) []int {
	c.scratch = r.AppendWait(c.scratch[:0])
	return c.scratch
}

// Announced returns the wait set (the nodes that must acknowledge the config epoch) for this node's
// gossip row. Members that the epoch adds are listed only after this node has activated the epoch,
// so that peers can detect the activation from the row. Omitting them is safe, because every node
// that adopts the epoch waits for them anyway.
func Announced[ID ~int32](c *Chain) []ID {
	ids, active := make([]ID, 0, c.wait.Count()), c.IsActive()
	for k, in := range c.wait {
		if in && (active || !c.cur.Joins(k)) {
			ids = append(ids, ID(k))
		}
	}
	return ids
}

// ShowsActive reports whether r, a row published under the current config epoch, shows that its
// publisher has activated the epoch. The sign is that the row's wait set omits a node that the
// epoch removes.
func (c *Chain) ShowsActive(r *peers.Row) bool {
	if len(c.cur.Removed) == 0 {
		return false
	}
	wait := c.waitOf(r)
	return len(wait) > 0 && slices.ContainsFunc(c.cur.Removed, func(k int) bool { return !slices.Contains(wait, k) })
}

// someMemberShows reports whether any member has a gossip row that was published under the current
// config epoch and satisfies ok. It checks only each member's newest row that carries
// acknowledgements of all nodes (a full Heard vector).
func (c *Chain) someMemberShows(ok func(*peers.Row) bool) bool {
	return slices.ContainsFunc(c.cur.Roster, func(k int) bool {
		r := c.peers.FullRow(k)
		return r != nil && r.Epoch == c.cur.ID && ok(r)
	})
}

// HasAcked reports whether node k counts as having acknowledged the current config epoch. Both k's
// newest row and its newest row with a full Heard vector must acknowledge the epoch (rule
// "exact-epoch"). A node that was declared dead counts as having acknowledged once its loans have
// expired (rule "force-waits").
func (c *Chain) HasAcked(now int64, k int) bool {
	if c.ForcedOut(k) {
		//mutant:force-waits set true
		return now >= c.ForceEnd()
	}
	r, f := c.peers.Row(k), c.peers.FullRow(k)
	//mutant:exact-epoch set !#1.Less(#2) at 3
	//mutant:exact-epoch/hash set #1.Version == #2.Version at 3
	newestAcks := r != nil && r.Inc >= c.peers.Floor(k) && r.Epoch == c.cur.ID && r.Acked
	if !newestAcks || f == nil {
		return false
	}
	fullIsNewest := f.Seq == r.Seq
	return fullIsNewest || f.Epoch == c.cur.ID && f.Acked
}

// ForcedOut reports whether the operator has declared every known incarnation of k dead (rule
// "force-one-incarnation").
func (c *Chain) ForcedOut(k int) bool {
	inc, forced := c.cur.Forced[k]
	//mutant:force-one-incarnation set true at 2
	return forced && c.peers.Floor(k) <= inc
}

// ForceEnd returns the time by which all loans made by the nodes declared dead have expired. This
// node may not know the loan terms of the dead nodes. But no borrower uses a loan for longer than
// the borrower's own term, and this node receives a row from every borrower before it activates the
// epoch. So it is enough to wait for the longest term in any received row.
func (c *Chain) ForceEnd() int64 { return c.adoptedAt + c.cfg.LeaseWait(c.peers.LongestTerm()) }

// incarnationsClosed reports whether the peers' gossip rows show no restart of a node in w since
// that node acknowledged the config epoch or was declared dead (rules "stale-ack" and
// "force-one-incarnation").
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

// knownIncarnation returns the newest incarnation of node x that either has sent this node a row or
// was declared dead. For this node, it is the current incarnation.
func (c *Chain) knownIncarnation(x int) uint64 {
	if x == c.cfg.Self {
		return c.peers.Own().Inc
	}
	//mutant:force-one-incarnation set min(#, 1) << 63
	inc := c.cur.Forced[x]
	if r := c.peers.Row(x); r != nil {
		inc = max(inc, r.Inc)
	}
	return inc
}

// MayHideRestart reports whether node k's acknowledgement of the config epoch must not be counted
// yet, because k lost its persisted state (rule "lost-witness"). The acknowledgement counts once
// peers have confirmed (proved) k, or once all other nodes in w have recorded k's current
// incarnation.
//
// The danger is that the lost state held the only record of a restart of some node x. If x has
// recorded k's current incarnation, then any later restart of x happened after the loss, so its
// record cannot have been lost. A node that was declared dead has usually not recorded k's current
// incarnation, so if w has such a node, k must be proved.
func (c *Chain) MayHideRestart(k int, w model.Set) bool {
	r := c.peers.FullRow(k)
	//mutant:lost-witness set # || len($0.cur.Forced) > 0
	//mutant:lost-witness/unforced set # || len($0.cur.Forced) == 0
	if r == nil || !r.Recovering || c.ForcedOut(k) {
		return false
	}
	for x, in := range w {
		if !in || x == k || x == c.cfg.Self {
			continue
		}
		row := c.peers.FullRow(x)
		recorded := row != nil && row.HeardOf(k).Inc == r.Inc
		if !recorded {
			return true
		}
	}
	return false
}

// rivalMayHideRestart implements rule "rival-change": a config epoch that replaces a concurrent one
// (its rival) is activated only when all nodes in w have recorded each other's current
// incarnations. It returns true while activation must wait.
//
// The rival may be in force somewhere, with different members. A node x can acknowledge this epoch,
// lose its persisted state and restart under the rival. If the peers that confirmed x's restart
// (its witnesses) lose their state too, the members of this epoch may confirm the witnesses'
// restarts without any record of x's restart. So it is not enough that the witnesses are proved.
// But x's old acknowledgement cannot list the witnesses' new incarnations, and this check detects
// that.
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
			if k == x || !counted(k) {
				continue
			}
			row := c.peers.FullRow(x)
			recorded := row != nil && row.HeardOf(k).Inc == c.knownIncarnation(k)
			if !recorded {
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
