package share

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// shortageParts sets the margin for the noise in measured demand: a class is short if its demand
// exceeds its targets by more than 1/shortageParts.
const shortageParts = 16

// findShortage returns the set of classes whose demand in the whole cluster exceeds their targets. Every
// node computes the same set, so a quiet node knows of a flood that arrives elsewhere.
func (b *Budget) findShortage(view *ledger.View) (classes uint64) {
	if b.Pace().Kind.HoldsPeriod() { // its demand is for stored tokens, and is not a rate of requests
		return 0
	}
	n := len(b.Total)
	targets := b.ShedTargets()
	limit := b.Doc.Spec.Budget
	for k := range b.Classes() {
		var demand, repeats, supply allocator.Rate
		for i := k * n; i < (k+1)*n; i++ {
			demand, supply = demand+view.Demand[i], supply+targets[i]
		}
		for _, p := range view.Pressures {
			if p.Repeats != nil {
				repeats = min(repeats+p.Repeats[k], limit)
			}
		}
		// A node reports early retries only up to the limit, so at the limit there may be any number more.
		capped := repeats > 0 && demand+repeats >= limit-limit/shortageParts
		if capped || demand+repeats > supply+supply/shortageParts {
			classes |= 1 << k
		}
	}
	return classes
}
