package core

import (
	"cmp"
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file prevents a node from giving away capacity that it has delegated to Envoy proxies.
//
// A quota is a part of a limiter's rate that is delegated to an Envoy. The Envoy enforces the quota
// until it expires, and cannot be stopped sooner. So every action that would lower the node's share
// below its quotas must wait:
//
//   - The node neither lends nor releases delegated capacity ([quotaGuard.Floor]).
//   - A peer's row that recalls delegated capacity is merged later, as if the network were slow
//     ([quotaGuard.shouldDelay]). The loan still ends with its term, and no quota lasts beyond
//     that.
//   - An epoch that lowers the base or removes the budget is adopted immediately, but acknowledged
//     only after the quotas have expired ([quotaGuard.Replace]).
//   - The kill switch returns loans only when no quota depends on them ([quotaGuard.freeze]).
//   - A restarted node does not use its base until the quotas of its previous incarnation have
//     expired, unless their sizes are known ([quotaGuard.reserveKnown]).
//
// Meanwhile [quotaGuard.Entitle] limits renewals, so no wait is longer than a quota's time to live.
// Capacity can still vanish immediately, when the node detects a duplicate of itself or a lender
// with a drifting clock. Limiter.CarveShort counts those cases.

// quotaGuard implements [share.Quotas] for one node.
type quotaGuard struct {
	node    *local.Node
	source  share.Source
	budgets []*share.Budget
	steps   []ledger.Step // scratch buffer for allowed

	delayed   map[ledger.NodeID]delayedRow
	frozen    bool  // the kill switch is on
	freezing  bool  // the kill switch is on, but not yet applied to the ledger
	formerEnd int64 // when the previous incarnation's quotas expire
	resumed   resumedQuotas
}

// newQuotaGuard returns the guard of a node whose previous incarnation's quotas last until
// formerEnd.
func newQuotaGuard(node *local.Node, source share.Source, formerEnd int64) *quotaGuard {
	// Proxies may still hold quotas from before the restart, and only this node's own capacity is
	// set aside to cover them. The quotas may also include capacity taken over from absent peers,
	// so take over none until they expire.
	node.Ledger.DeferPortions(formerEnd)
	return &quotaGuard{node: node, source: source, formerEnd: formerEnd, delayed: map[ledger.NodeID]delayedRow{}}
}

// initialClaims returns the claims on whole bursts with which the node starts.
func (cfg *Config) initialClaims(now int64) *sharedbucket.WholeBursts {
	claims := cmp.Or(cfg.WholeBursts, &sharedbucket.WholeBursts{})
	switch {
	case cfg.SizesByRate || cfg.Baseline != "":
		claims.Claim(math.MaxInt64)
	case cfg.DelegatedBefore > 0: // the previous incarnation's proxies may still have whole bursts
		claims.Claim(now + cfg.DelegatedBefore.Nanoseconds())
	}
	return claims
}

func (g *quotaGuard) allowed(now int64, b *share.Budget) []ledger.Step {
	g.steps = g.source.Allowed(now, b, g.steps)
	return g.steps
}

// own returns the part of the node's share that remains after all borrowed capacity has expired.
func (g *quotaGuard) own(now int64, b *share.Budget) allocator.Rate {
	if g.node.Pos < 0 {
		return 0
	}
	steps := g.allowed(now, b)
	return steps[len(steps)-1].Rate
}

// Floor implements [share.Quotas].
func (g *quotaGuard) Floor(now int64, b *share.Budget) allocator.Rate {
	keep := b.Limiter.Schedule().Pin(now)
	if keep == 0 || g.node.Pos < 0 {
		return 0
	}
	if g.hasVotes(now, b) {
		return g.floorWithVotes(now, b)
	}
	steps := g.allowed(now, b)
	ceiling, _ := g.node.Ledger.Fallback(b.Index)
	// The ledger keeps borrowed capacity only while the node's target is above its ceiling (its own
	// capacity). So raise the floor above the ceiling by as much borrowed capacity as the quotas
	// need.
	if borrowed := steps[0].Rate - steps[len(steps)-1].Rate; borrowed > 0 {
		keep = ceiling + borrowed - spareAboveQuotas(now, steps, b.Limiter.Schedule().DelegatedProfile(now))
	}
	return keep + roundingMargin(b, ceiling)
}

// roundingMargin returns a margin for the rounding of loans and releases, whose granularity is a
// millionth of the budget.
func roundingMargin(b *share.Budget, ceiling allocator.Rate) allocator.Rate {
	return max(ceiling>>16, b.Doc.Spec.Budget>>20) + 1
}

// spareAboveQuotas returns the largest rate that could be subtracted from every step of the
// limiter's schedule without falling below the quotas that are delegated to proxies.
func spareAboveQuotas(now int64, steps []ledger.Step, profile []delegation.Quota) allocator.Rate {
	minSpare, from := allocator.Rate(math.MaxInt64), now
	for _, s := range steps { // quotas only shrink over time, so a step's margin is smallest at its start
		minSpare = min(minSpare, s.Rate-delegatedAt(profile, from))
		from = s.Until
	}
	return max(0, minSpare)
}

func delegatedAt(profile []delegation.Quota, t int64) allocator.Rate {
	for _, h := range profile {
		if t < h.Until {
			return h.Rate
		}
	}
	return 0
}

// Entitle implements [share.Quotas].
func (g *quotaGuard) Entitle(now int64, b *share.Budget, plan []bucket.Step) {
	if !b.Limiter.Schedule().Delegating() {
		for i := range plan {
			plan[i].Carvable = nil
		}
		return
	}
	maxRate := b.Total[g.node.Pos]
	if g.frozen {
		maxRate = min(plan[len(plan)-1].Total, b.Lowered(g.own(now, b))) // the share without borrowed capacity
	}
	if b.Paused() || b.ShedTo() > 0 && !g.frozen {
		maxRate = b.ShedTarget(g.node.Pos)
	}
	maxRate = max(0, min(maxRate, plan[0].Total-g.recalled(now, b)))
	for i := range plan {
		st := &plan[i]
		if len(st.Carvable) != b.Classes() {
			st.Carvable = make([]allocator.Rate, b.Classes())
		}
		delegable := min(maxRate, st.Total)
		if g.hasVotes(now, b) {
			delegable = g.delegableWithVotes(now, b, st, maxRate)
		}
		b.Split(st.Carvable, delegable, g.node.Pos)
	}
	if now < g.resumed.measuredAt {
		keepDelegated(now, b, plan)
	}
}

// Replace implements [share.Quotas].
func (g *quotaGuard) Replace(now int64, old, budgets []*share.Budget) {
	g.budgets = budgets
	for _, b := range old {
		if share.Named(budgets, b.Name) == nil {
			g.deferAck(now, b.Limiter, 0)
		}
	}
	for _, b := range budgets {
		switch {
		case share.Named(old, b.Name) != nil:
			g.deferAck(now, b.Limiter, g.own(now, b))
		case now < g.formerEnd && g.node.Pos >= 0:
			// The previous incarnation may have delegated its base and any borrowed capacity to
			// proxies. Lenders do not reuse the borrowed capacity until their loans expire, so only
			// the base must be reserved here.
			b.Limiter.Schedule().Reserve(now, g.node.Base(b.Index), g.formerEnd)
		}
	}
}

// deferAck delays the acknowledgement of the epoch until the delegated quotas have shrunk to rate
// (rule "recall-before-ack").
func (g *quotaGuard) deferAck(now int64, l *enforce.Limiter, rate allocator.Rate) {
	for _, delegated := range slices.Backward(l.Schedule().DelegatedProfile(now)) {
		if delegated.Rate > rate {
			g.node.Ledger.DeferAck(delegated.Until)
			l.Schedule().Cover(delegated.Until)
			return
		}
	}
}
