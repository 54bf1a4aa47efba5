package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/pace"
)

// Calm reports whether no request depends on the loans, as of the last Settle: every member is live
// with its whole base, and demands less than half of that base in every class.
//
// Such a cluster still has loans, because the allocation spreads the undemanded rate over the nodes
// as headroom. But that headroom is more than half of each base. So what a node has not lent covers
// any demand at which the cluster stays calm, however old its peers' rows are. A node that needs more
// is the first to know, and is then no longer calm.
func (s *Set) Calm(now int64) bool {
	for _, b := range s.awake { // a sleeping budget has no demand
		if !b.demandsLittle(s.node.Epoch.Budgets[b.Index].Base) || !b.keepsEnough(now, s.node.Ledger) {
			return false
		}
	}
	// The soft part of a base depends on the votes in the rows of all peers. So may a peer's quotas
	// in a budget that sleeps here.
	return !slices.ContainsFunc(s.node.Epoch.Budgets, func(b ledger.BudgetBase) bool { return b.SoftPPM > 0 })
}

// demandsLittle reports whether all nodes have their bases, and demand less than half of them.
func (b *Budget) demandsLittle(bases []allocator.Rate) bool {
	v := &b.View
	// In the other kinds, a low demand does not show that a node has enough.
	if b.Pace().Kind != pace.Fast || b.due || b.ShedTo() > 0 || b.Paused() || len(v.Pressures) > 0 ||
		slices.Contains(v.Live, false) || !slices.Equal(v.Ceilings, bases) {
		return false
	}
	for cell, demand := range v.Demand {
		if demand > 0 && demand >= b.Alloc.BaseInForce(cell/v.N, cell%v.N)/2 {
			return false
		}
	}
	return true
}

// keepsEnough reports whether this node has lent at most half of its base. It may have lent more
// before the cluster became calm, or with another setting of headroom.
func (b *Budget) keepsEnough(now int64, led *ledger.Ledger) bool {
	ceiling, unlent := led.Own(now, b.Index)
	return unlent >= ceiling/2
}
