package core

import (
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/share"
)

type delayedRow struct {
	row    *ledger.Row
	packet []byte
}

// shouldDelay reports whether a peer's row must not be merged yet, because it recalls capacity that
// is delegated to a proxy. It keeps the newest such row of each peer, which advance retries.
func (g *quotaGuard) shouldDelay(now int64, row *ledger.Row, packet []byte, set *share.Set) bool {
	if before := g.node.Ledger.PeerRow(row.Node); before == nil || !isNewerRow(row, before) {
		return false // a peer's first gossip row, or an outdated one, cannot reduce a loan
	}
	if x, ok := g.delayed[row.Node]; ok && !isNewerRow(row, x.row) {
		return true
	}
	delete(g.delayed, row.Node)
	for _, b := range set.Awake() {
		if b.Limiter.Schedule().Delegating() && g.recallsDelegated(now, b, row) {
			g.delayed[row.Node] = delayedRow{row, slices.Clone(packet)}
			set.Mark(b.Index)
			return true
		}
	}
	return false
}

func isNewerRow(a, b *ledger.Row) bool { return a.Inc > b.Inc || a.Inc == b.Inc && a.Seq > b.Seq }

// freeze sets the kill switch. Turning it on returns borrowed capacity, so [quotaGuard.advance]
// applies it to the ledger later, once no proxy's quota depends on a loan.
func (g *quotaGuard) freeze(on bool) {
	g.frozen, g.freezing = on, on
	if !on {
		g.node.Ledger.Freeze(false)
	}
}

// isFrozen reports whether the kill switch is on.
func (g *quotaGuard) isFrozen() bool { return g.frozen }

// advance tries again to merge the delayed rows and to apply a pending kill switch. It also marks
// every budget with proxy quotas for recomputation, because quotas change without any row arriving.
func (g *quotaGuard) advance(now int64, set *share.Set, merge func(now int64, row *ledger.Row, packet []byte)) {
	if len(g.delayed) > 0 { // avoid the allocation of sorting in the common case
		for _, id := range slices.Sorted(maps.Keys(g.delayed)) {
			merge(now, g.delayed[id].row, g.delayed[id].packet)
		}
	}
	if g.freezing && !g.needsLoans(now) {
		g.freezing, g.node.Urgent = false, true
		g.node.Ledger.Freeze(true)
		set.MarkAll()
	}
	for _, b := range set.Awake() {
		if b.Limiter.Schedule().Delegating() {
			set.Mark(b.Index)
			g.awaitQuotas(now, b)
			if b.Doc.TakeoverPPM != nil && b.Limiter.Schedule().Delegated(now, nil) > 0 {
				g.node.Ledger.RenewOften(now)
			}
		}
	}
}

func (g *quotaGuard) needsLoans(now int64) bool {
	return g.node.Pos >= 0 && slices.ContainsFunc(g.budgets, func(b *share.Budget) bool {
		if g.hasVotes(now, b) {
			return g.exceedsFrozenShare(now, b)
		}
		return b.Limiter.Schedule().Delegating() && g.own(now, b) < b.Limiter.Schedule().Pin(now)
	})
}

// recallsDelegated reports whether merging row would lower the node's share below the capacity that
// it has delegated to proxies.
func (g *quotaGuard) recallsDelegated(now int64, b *share.Budget, row *ledger.Row) bool {
	before, after := g.node.Ledger.Foresee(b.Index, row)
	if before.Amount == 0 || now >= before.End {
		return false
	}
	if after.Amount < before.Amount || after.End < before.End {
		b.Limiter.Schedule().Pin(now) // the limiter's schedule still includes the recalled loan, so stop quotas from growing
	}
	profile := b.Limiter.Schedule().DelegatedProfile(now)
	if len(profile) == 0 {
		return false
	}
	steps := g.allowed(now, b)
	check := func(t int64) bool {
		for _, s := range steps {
			if t < s.Until {
				return s.Rate-loanReductionAt(t, before, after) < delegatedAt(profile, t)
			}
		}
		return false
	}
	// From now on, the share falls only when a loan ends, so it is enough to check those times.
	if check(now) || after.End > now && check(after.End) {
		return true
	}
	for _, s := range steps {
		if s.Until < profile[len(profile)-1].Until && check(s.Until) {
			return true
		}
	}
	return false
}

// recalled returns how much borrowed capacity this node will lose when it applies the lenders'
// gossip rows that it is currently delaying.
func (g *quotaGuard) recalled(now int64, b *share.Budget) (sum allocator.Rate) {
	for _, x := range g.delayed {
		before, after := g.node.Ledger.Foresee(b.Index, x.row)
		sum += loanReductionAt(now, before, after)
	}
	return sum
}

// loanReductionAt returns by how much a loan's rate at time t falls when its terms change from
// before to after.
func loanReductionAt(t int64, before, after ledger.Leased) allocator.Rate {
	at := func(x ledger.Leased) allocator.Rate {
		if t < x.End {
			return x.Amount
		}
		return 0
	}
	return max(0, at(before)-at(after))
}
