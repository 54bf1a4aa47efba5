package core

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/core/share"
)

// With takeover, some of a node's capacity depends on its peers' votes: the soft part of its base,
// and the portions that it has taken over from other nodes. That capacity expires like a loan, and
// no proxy quota is granted beyond the expiry. This file handles the cases in which the capacity
// could end before its expiry.

// hasVotes reports whether takeover applies to the budget, so that this node keeps its full
// capacity only while a majority votes it alive.
func (g *quotaGuard) hasVotes(now int64, b *share.Budget) bool {
	return g.node.Ledger.Parts(now, b.Index) != ledger.Parts{}
}

// awaitQuotas delays two ledger actions until the proxies' quotas have expired: acknowledging a new
// roster, and handing over the base at shutdown. Both would lower the node's share immediately. It
// also pins the limiter, so that no quota grows until this iteration of the control loop has
// installed the new schedule.
func (g *quotaGuard) awaitQuotas(now int64, b *share.Budget) {
	led := g.node.Ledger
	if led.AwaitsVotes() {
		b.Limiter.Schedule().Pin(now)
		g.deferAck(now, b.Limiter, 0)
	}
	if g.handsOver(now, b) {
		b.Limiter.Schedule().Pin(now)
		for _, delegated := range b.Limiter.Schedule().DelegatedProfile(now) {
			led.DeferHandover(delegated.Until)
		}
	}
}

func (g *quotaGuard) handsOver(now int64, b *share.Budget) bool {
	return b.Doc.TakeoverPPM != nil && g.node.Ledger.Tenure(now).Leaving
}

// floorWithVotes implements Floor for a budget with takeover. It checks every step of the limiter's
// schedule that a quota lasts into, because a new loan lowers all steps. A late step may contain
// only the hard part of the base, which needs no votes.
func (g *quotaGuard) floorWithVotes(now int64, b *share.Budget) allocator.Rate {
	steps, profile := g.allowed(now, b), b.Limiter.Schedule().DelegatedProfile(now)
	ceiling, keep := g.node.Ledger.Own(now, b.Index)
	if borrowed := steps[0].Rate - keep; borrowed > 0 {
		keep = ceiling + borrowed
	}
	last := slices.IndexFunc(steps, func(s ledger.Step) bool { return delegatedAt(profile, s.Until) == 0 })
	return keep - spareAboveQuotas(now, steps[:last+1], profile) + roundingMargin(b, ceiling)
}

// frozenShare returns the rate that the node could enforce at the given time without borrowed or
// taken-over capacity.
func (g *quotaGuard) frozenShare(now, at int64, b *share.Budget) allocator.Rate {
	ceiling, unlent := g.node.Ledger.Own(now, b.Index)
	p := g.node.Ledger.Parts(at, b.Index)
	return max(0, p.Hard+p.Soft-p.GivenUp-(ceiling-unlent))
}

func (g *quotaGuard) exceedsFrozenShare(now int64, b *share.Budget) bool {
	b.Limiter.Schedule().Pin(now)
	return slices.ContainsFunc(b.Limiter.Schedule().DelegatedProfile(now), func(h delegation.Quota) bool {
		return h.Rate > g.frozenShare(now, h.Until-1, b)
	})
}

// delegableWithVotes returns how much of a schedule step may be delegated to proxies as quotas, up
// to maxRate. It subtracts the capacity that the node should lend but has not lent yet. Otherwise,
// long quotas could occupy that capacity and block the loan forever.
func (g *quotaGuard) delegableWithVotes(now int64, b *share.Budget, st *bucket.Step, maxRate allocator.Rate) allocator.Rate {
	switch {
	case g.handsOver(now, b):
		return 0
	case g.frozen:
		return g.frozenShare(now, st.Until-1, b)
	}
	return max(0, min(maxRate, st.Total-max(0, g.allowed(now, b)[0].Rate-maxRate)))
}
