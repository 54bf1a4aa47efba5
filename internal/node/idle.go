package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
)

// absence is why, and since when, a node's base is not wholly in the pool.
type absence struct {
	cause api.Cause
	since time.Time
}

// liveFor is the age up to which a peer's row counts.
func (n *Node) liveFor() time.Duration { return cmp.Or(n.cfg.Protocol.Live, n.cfg.Gossip.Term) }

// notBrought is how much of its base the node at roster position i does not bring to the pool.
func (n *Node) notBrought(b *core.Budget, l *ledger.Status, i int) allocator.Rate {
	base := n.core.Epoch().Budgets[b.Index].Base[i]
	switch m := &l.Members[i]; {
	case m.Self: // not by the view, which leaves a frozen node out
		return max(0, base-l.Budgets[b.Index].Ceiling)
	case !m.Live:
		return base
	case !b.View.Live[i]: // just back: the next pass sees it
		return 0
	}
	return max(0, base-b.View.Ceilings[i])
}

// noteAbsences updates n.absent and n.awaited. The loop also calls it between status
// requests, so that the start times are right.
func (n *Node) noteAbsences(now int64, l *ledger.Status) {
	before := n.absent
	n.absent, n.awaited = map[ledger.NodeID]absence{}, nil
	if n.joiner != nil || n.core.Position() < 0 {
		return // from outside the cluster everybody looks absent
	}
	if l.Active != l.Epoch {
		p := n.core.Progress(now)
		_, n.awaited = n.nodesOf(&p)
	}
	var seen api.Status
	for i, m := range l.Members {
		if !m.Self && l.Quarantine > 0 && !n.fenced() {
			continue // too soon after the start to blame a peer
		}
		if !slices.ContainsFunc(n.core.Budgets(), func(b *core.Budget) bool { return n.outOfPool(b, l, i) > 0 }) {
			continue
		}
		if seen.Members == nil {
			n.members(now, &seen, l)
		}
		a := absence{cmp.Or(seen.Members[i].Absence(n.liveFor()), n.whyShort(l, i)), time.Now()}
		switch {
		case before[m.Node].cause == a.cause:
			a.since = before[m.Node].since
		case a.cause == api.CauseDown || a.cause == api.CauseStopped:
			a.since = a.since.Add(-m.Age)
		}
		n.absent[m.Node] = a
	}
}

// whyShort says why the live node at position i brings less than its base.
func (n *Node) whyShort(l *ledger.Status, i int) api.Cause {
	m := &l.Members[i]
	bringsSome := slices.ContainsFunc(n.core.Budgets(), func(b *core.Budget) bool { return b.View.Ceilings[i] > 0 })
	added := l.Active != l.Epoch && l.Epoch.Version > 1 && !slices.Contains(n.core.Epoch().ParentRoster, m.Node)
	row := n.core.Ledger().PeerRow(m.Node)
	switch {
	case m.Self && n.fenced():
		return api.CauseNoMajority
	case m.Self && l.Recovering && l.Quarantine == 0, row != nil && row.Recovering && row.Acked:
		return api.CauseUnconfirmed
	case m.Self && (l.Quarantine > 0 || !l.Proved || l.Superseded):
		return api.CauseStarting
	case !added && n.lacksVotes(m):
		return api.CauseNoMajority
	case m.Self || bringsSome || added:
		return api.CauseChange
	}
	return api.CauseWithheld
}

// idle lists what of a budget is not in the pool, by cause, the largest part first:
// on the loop, after noteAbsences.
func (n *Node) idle(b *core.Budget, l *ledger.Status) (list []api.Idle) {
	for i, m := range l.Members {
		a, absent := n.absent[m.Node]
		if !absent || n.outOfPool(b, l, i) == 0 {
			continue
		}
		at := slices.IndexFunc(list, func(x api.Idle) bool { return x.Cause == a.cause })
		if at < 0 {
			at, list = len(list), append(list, api.Idle{Cause: a.cause})
		}
		x := &list[at]
		x.Rate += units(n.outOfPool(b, l, i))
		x.Nodes = append(x.Nodes, n.core.NodeName(m.Node))
		if a.since.After(x.Since) { // from then on it is true of all of them
			x.Since = a.since
		}
	}
	for i := range list {
		if list[i].Cause == api.CauseChange && len(n.awaited) > 0 {
			list[i].Nodes = n.awaited
		}
		list[i].Describe(shownUnit(b), time.Now())
		n.adviseOnAbsence(b, l, &list[i])
	}
	slices.SortStableFunc(list, func(a, b api.Idle) int { return cmp.Compare(b.Rate, a.Rate) })
	return list
}
