package core

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// This part keeps a node from giving away capacity that it has assigned to Envoys.
//
// A quota is carved out of a limiter. An Envoy enforces it until it expires and cannot
// be stopped sooner, so everything that would lower the share below it waits:
//
//   - The node neither lends nor releases carved capacity ([quotaGuard.Floor]).
//   - A row that recalls it is merged later, as if the network were slow ([quotaGuard.shouldDelay]).
//     The loan still ends with its term, and no quota outlasts that.
//   - An epoch that lowers the base or drops the budget is adopted at once, but
//     acknowledged only when the quotas have expired ([quotaGuard.Replace]).
//   - The kill switch returns loans once no quota needs them ([quotaGuard.Freeze]).
//   - A new life does not use its base until the former life's quotas have expired,
//     unless it knows what they were ([quotaGuard.ReserveKnown]).
//
// Meanwhile [quotaGuard.Entitle] limits renewals, so no wait is longer than a quota's time
// to live. Capacity can still vanish at once, when the node meets a twin or finds a
// lender's clock wrong. Limiter.CarveShort counts those cases.

// quotaGuard implements [share.Quotas] for one node.
type quotaGuard struct {
	node    *local.Node
	source  share.Source
	budgets []*share.Budget
	steps   []ledger.Step // scratch of allowed

	delayed   map[ledger.NodeID]delayedRow
	frozen    bool  // the kill switch is on
	freezing  bool  // but not yet in the ledger
	formerEnd int64 // when the former life's quotas have expired
	resumed   resumedQuotas
}

// newQuotaGuard returns the guard of a node whose former life's quotas last until formerEnd.
func newQuotaGuard(node *local.Node, source share.Source, formerEnd int64) *quotaGuard {
	node.Ledger.DeferPortions(formerEnd) // the reserve for those quotas covers only the base
	return &quotaGuard{node: node, source: source, formerEnd: formerEnd, delayed: map[ledger.NodeID]delayedRow{}}
}

func (g *quotaGuard) allowed(now int64, b *share.Budget) []ledger.Step {
	g.steps = g.source.Allowed(now, b, g.steps)
	return g.steps
}

// own returns the part of the share that remains when all loans in have ended.
func (g *quotaGuard) own(now int64, b *share.Budget) allocator.Rate {
	if g.node.Pos < 0 {
		return 0
	}
	steps := g.allowed(now, b)
	return steps[len(steps)-1].Rate
}

// Floor implements [share.Quotas].
func (g *quotaGuard) Floor(now int64, b *share.Budget) allocator.Rate {
	keep := b.Limiter.Pin(now)
	if keep == 0 || g.node.Pos < 0 {
		return 0
	}
	if g.hasVotes(now, b) {
		return g.floorWithVotes(now, b)
	}
	steps := g.allowed(now, b)
	ceiling, _ := g.node.Ledger.Fallback(b.Index)
	if borrowed := steps[0].Rate - steps[len(steps)-1].Rate; borrowed > 0 { // only a target above the ceiling keeps loans
		keep = ceiling + borrowed - spareAboveQuotas(now, steps, b.Limiter.CarvedProfile(now))
	}
	return keep + roundingMargin(b, ceiling)
}

// roundingMargin covers the grain of loans and releases, a millionth of the budget.
func roundingMargin(b *share.Budget, ceiling allocator.Rate) allocator.Rate {
	return max(ceiling>>16, b.Doc.Spec.Budget>>20) + 1
}

// spareAboveQuotas returns how far all steps could fall and still cover the quotas.
func spareAboveQuotas(now int64, steps []ledger.Step, profile []enforce.Hold) allocator.Rate {
	minSpare, from := allocator.Rate(math.MaxInt64), now
	for _, s := range steps { // a step is tightest where it begins
		minSpare = min(minSpare, s.Rate-delegatedAt(profile, from))
		from = s.Until
	}
	return max(0, minSpare)
}

func delegatedAt(profile []enforce.Hold, t int64) allocator.Rate {
	for _, h := range profile {
		if t < h.Until {
			return h.Rate
		}
	}
	return 0
}

// Entitle implements [share.Quotas].
func (g *quotaGuard) Entitle(now int64, b *share.Budget, plan []enforce.Step) {
	if !b.Limiter.Carving() {
		for i := range plan {
			plan[i].Carvable = nil
		}
		return
	}
	maxRate := b.Total[g.node.Pos]
	if g.frozen {
		maxRate = min(plan[len(plan)-1].Total, b.Lowered(g.own(now, b))) // without loans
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
			// The former life assigned at most its base, plus loans that the lenders wait for.
			b.Limiter.Reserve(now, g.node.Base(b.Index), g.formerEnd)
		}
	}
}

// deferAck delays acknowledging the epoch until the quotas fit into rate
// (rule "recall-before-ack").
func (g *quotaGuard) deferAck(now int64, l *enforce.Limiter, rate allocator.Rate) {
	for _, delegated := range slices.Backward(l.CarvedProfile(now)) {
		if delegated.Rate > rate {
			g.node.Ledger.DeferAck(delegated.Until)
			l.Cover(delegated.Until)
			return
		}
	}
}
