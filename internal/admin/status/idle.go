package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/api"
)

// absence records why and since when part of a node's base share is unavailable to the cluster.
type absence struct {
	cause api.Cause
	since time.Time
}

// missingBase returns how much of member i's guaranteed share of a budget that member is not
// providing to the cluster, for example because it is down.
func (v *view) missingBase(b *core.Budget, i int) allocator.Rate {
	base := v.Core.Epoch().Budgets[b.Index].Base[i]
	switch m := &v.ledger.Members[i]; {
	case m.Self: // read this node's capacity from the ledger, because b.View omits a frozen node
		return shortfall(v.ledger.Budgets[b.Index].Ceiling, base)
	case !m.Live:
		return base
	case !b.View.Live[i]: // the node has just returned, and the next allocation will include it
		return 0
	}
	return shortfall(b.View.Ceilings[i], base)
}

func shortfall(ceiling, base allocator.Rate) allocator.Rate {
	if change.Reaches(ceiling, base) {
		return 0
	}
	return base - ceiling
}

// absences returns the nodes whose base share is partly or entirely unavailable. before is the
// previous result. A node that was already absent there for the same cause keeps the start time of
// its absence.
func (v *view) absences(before map[ledger.NodeID]absence) map[ledger.NodeID]absence {
	absent := map[ledger.NodeID]absence{}
	if v.Provisional || v.Core.Position() < 0 {
		return absent // to a node outside the cluster, every member would appear absent
	}
	var seen api.Status
	for i, m := range v.ledger.Members {
		if !m.Self && v.ledger.Quarantine > 0 && !v.Fenced() {
			continue // during the startup quarantine, a peer's messages may not have arrived yet
		}
		if !slices.ContainsFunc(v.Core.Budgets(), func(b *core.Budget) bool { return v.outOfPool(b, i) > 0 }) {
			continue
		}
		if seen.Members == nil {
			v.members(&seen)
		}
		a := absence{cmp.Or(seen.Members[i].Absence(v.Config.LiveFor()), v.missingBaseCause(i)), time.Now()}
		switch {
		case before[m.Node].cause == a.cause:
			a.since = before[m.Node].since
		case a.cause == api.CauseDown || a.cause == api.CauseStopped:
			a.since = a.since.Add(-m.Age)
		}
		absent[m.Node] = a
	}
	return absent
}

// missingBaseCause returns the reason why the live node at roster position i does not provide its
// full base share to the cluster.
func (v *view) missingBaseCause(i int) api.Cause {
	m := &v.ledger.Members[i]
	bringsSome := slices.ContainsFunc(v.Core.Budgets(), func(b *core.Budget) bool { return b.View.Ceilings[i] > 0 })
	added := v.ledger.Active != v.ledger.Epoch && v.ledger.Epoch.Version > 1 && !slices.Contains(v.Core.Epoch().ParentRoster, m.Node)
	row := v.Core.Ledger().PeerRow(m.Node)
	// This node's own process may use its share once the restart quarantine is over and the peers have
	// confirmed its start, unless another incarnation has superseded it.
	ownStartComplete := v.ledger.Quarantine <= 0 && v.ledger.Proved && !v.ledger.Superseded
	switch {
	case m.Self && v.Leaving, m.Leaving:
		return api.CauseStopping
	case m.Self && v.Fenced():
		return api.CauseNoMajority
	case m.Self && v.ledger.Recovering && v.ledger.Quarantine == 0, row != nil && row.Recovering && row.Acked:
		return api.CauseUnconfirmed
	case m.Self && !ownStartComplete, row != nil && row.Recovering:
		return api.CauseStarting
	case !added && v.lacksVotes(m):
		return api.CauseNoMajority
	case m.Self || bringsSome || added:
		return api.CauseChange
	}
	return api.CauseWithheld
}

// ifPartsAreGone returns the advice that returns the idle parts of the conserved key limits.
func (v *view) ifPartsAreGone() api.Remedy {
	if !v.NetworkFault.IsZero() { // the peers may be well, and must not be forgotten
		return api.Remedy{Advice: "Repair this node's network first"}
	}
	return v.ifGone()
}

// idle lists the capacity of a budget that no node can use, grouped by cause, largest first.
func (v *view) idle(b *core.Budget) (list []api.Idle) {
	for i, m := range v.ledger.Members {
		a, absent := v.absent[m.Node]
		if !absent || v.outOfPool(b, i) == 0 {
			continue
		}
		at := slices.IndexFunc(list, func(x api.Idle) bool { return x.Cause == a.cause })
		if at < 0 {
			at, list = len(list), append(list, api.Idle{Cause: a.cause})
		}
		x := &list[at]
		x.Rate += Units(v.outOfPool(b, i))
		x.Nodes = append(x.Nodes, v.Core.NodeName(m.Node))
		if a.since.After(x.Since) { // use the latest start time, from which the cause holds for all listed nodes
			x.Since = a.since
		}
	}
	for i := range list {
		if list[i].Cause == api.CauseChange && len(v.Change.Awaited) > 0 {
			list[i].Nodes = v.Change.Awaited
		}
		list[i].Describe(v.shownUnit(b), time.Now())
		if v.inMinority() && !list[i].Cause.MayBeInUse() && v.ledger.Quarantine == 0 && !v.Leaving {
			list[i].DescribeWithoutMajority(v.shownUnit(b), time.Now())
		}
		v.adviseOnAbsence(b, &list[i])
	}
	slices.SortStableFunc(list, func(a, b api.Idle) int { return cmp.Compare(b.Rate, a.Rate) })
	return list
}
