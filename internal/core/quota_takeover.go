package core

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/share"
)

// With takeover, the soft part and portions are steps that end like loans, so no quota
// outlasts them. This file covers the ways in which they could end sooner.

// hasVotes reports whether the node's own part of b depends on votes.
func (g *quotaGuard) hasVotes(now int64, b *share.Budget) bool {
	return g.node.Ledger.Parts(now, b.Index) != ledger.Parts{}
}

// awaitQuotas delays the ledger's two steps that take effect at once and lower the share:
// the acknowledgement that follows a new roster, and the handover. The limiter stays
// pinned until this pass has installed their result.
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

// floorWithVotes is Floor. A new loan lowers all steps, and a quota may reach into a late
// one that has only the hard part.
func (g *quotaGuard) floorWithVotes(now int64, b *share.Budget) allocator.Rate {
	steps, profile := g.allowed(now, b), b.Limiter.CarvedProfile(now)
	ceiling, keep := g.node.Ledger.Own(now, b.Index)
	if borrowed := steps[0].Rate - keep; borrowed > 0 {
		keep = ceiling + borrowed
	}
	last := slices.IndexFunc(steps, func(s ledger.Step) bool { return delegatedAt(profile, s.Until) == 0 })
	return keep - spareAboveQuotas(now, steps[:last+1], profile) + roundingMargin(b, ceiling)
}

// frozenShare is what the node could enforce at the given time without loans and portions.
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

// delegableWithVotes is how much of a step may go to quotas, of at most most. Each step
// leaves room for what the node should still lend, or long quotas would block that forever.
func (g *quotaGuard) delegableWithVotes(now int64, b *share.Budget, st *enforce.Step, maxRate allocator.Rate) allocator.Rate {
	switch {
	case g.handsOver(now, b):
		return 0
	case g.frozen:
		return g.frozenShare(now, st.Until-1, b)
	}
	return max(0, min(maxRate, st.Total-max(0, g.allowed(now, b)[0].Rate-maxRate)))
}
