package core

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/share"
)

// With takeover, the soft part of a node's base and the portions that it has taken over from other
// nodes expire like loans, so no quota lasts beyond them. This file handles the cases in which that
// capacity could end sooner.

// hasVotes reports whether the node's own part of the budget depends on takeover votes.
func (g *quotaGuard) hasVotes(now int64, b *share.Budget) bool {
	return g.node.Ledger.Parts(now, b.Index) != ledger.Parts{}
}

// awaitQuotas delays, until the quotas have expired, the two ledger actions that lower the share
// immediately: acknowledging a new roster, and handing over the base at shutdown. The limiter stays
// pinned until this pass has installed the new schedule.
func (g *quotaGuard) awaitQuotas(now int64, b *share.Budget) {
	led := g.node.Ledger
	if led.AwaitsVotes() {
		b.Limiter.Pin(now)
		g.deferAck(now, b.Limiter, 0)
	}
	if g.handsOver(now, b) {
		b.Limiter.Pin(now)
		for _, delegated := range b.Limiter.CarvedProfile(now) {
			led.DeferHandover(delegated.Until)
		}
	}
}

func (g *quotaGuard) handsOver(now int64, b *share.Budget) bool {
	return b.Doc.TakeoverPPM != nil && g.node.Ledger.Tenure(now).Leaving
}

// floorWithVotes implements Floor for a budget with takeover. A new loan lowers every step of the
// schedule, and a quota may last into a late step that has only the hard part of the base.
func (g *quotaGuard) floorWithVotes(now int64, b *share.Budget) allocator.Rate {
	steps, profile := g.allowed(now, b), b.Limiter.CarvedProfile(now)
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
	b.Limiter.Pin(now)
	return slices.ContainsFunc(b.Limiter.CarvedProfile(now), func(h enforce.Hold) bool {
		return h.Rate > g.frozenShare(now, h.Until-1, b)
	})
}

// delegableWithVotes returns how much of a schedule step may be delegated as quotas, up to maxRate.
// Each step excludes the capacity that the node still has to lend, because long quotas would
// otherwise block that loan forever.
func (g *quotaGuard) delegableWithVotes(now int64, b *share.Budget, st *enforce.Step, maxRate allocator.Rate) allocator.Rate {
	switch {
	case g.handsOver(now, b):
		return 0
	case g.frozen:
		return g.frozenShare(now, st.Until-1, b)
	}
	return max(0, min(maxRate, st.Total-max(0, g.allowed(now, b)[0].Rate-maxRate)))
}
