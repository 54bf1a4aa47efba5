package status

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

// The nodes' shares cannot simply be added up. What this node knows of them is of different
// ages, so capacity that has just moved would count at the node that had it and at the node that
// has it. Instead, capacity counts where it comes from: a loan at its lender, whoever uses it
// now. Each term of the sum then rests on one row, and its age does not matter.
//
// The sum exceeds the limit if a node has more than its base, lends more than it has, or if this
// node's limiter is above its books. One row proves that, so no waiting is needed.

// contribution is the capacity that comes from one node: what it uses of its own, and what it lends.
type contribution struct {
	ceiling allocator.Rate // as far as it is claimed
	excess  allocator.Rate // what exceeds the ceiling
}

func contributionOf(total, ceiling allocator.Rate) contribution {
	return contribution{min(total, ceiling), max(total-ceiling, 0)}
}

// contribution reads the newest row of the live node at roster position i, or this node's own figures.
func (v *view) contribution(b *core.Budget, i int) contribution {
	m := &v.ledger.Members[i]
	if m.Self {
		own := &v.ledger.Budgets[b.Index]
		return contributionOf(max(b.Limiter.ShareWithCarved(v.Now, nil)-own.Borrowed, 0)+own.Lent, max(own.Ceiling, own.Lent))
	}
	if m.Epoch != v.ledger.Epoch { // its sections may be in another order
		return contribution{ceiling: b.View.Ceilings[i]}
	}
	section := &v.Core.Ledger().PeerRow(m.Node).Sections[b.Index]
	var lent allocator.Rate
	for _, loan := range section.Loans {
		lent += loan.Amount
	}
	return contributionOf(max(lent, section.Ceiling), section.Ceiling)
}

// enforced returns what the live nodes enforce of a budget together.
func (v *view) enforced(b *core.Budget) allocator.Rate {
	var ceilings, beyond allocator.Rate
	add := func(sum *allocator.Rate, x allocator.Rate) { *sum += min(x, ledger.MaxRate/2-*sum) }
	limit := b.Doc.Spec.Budget
	for i := range v.ledger.Members {
		if m := &v.ledger.Members[i]; m.Live || m.Self {
			c := v.contribution(b, i)
			add(&ceilings, min(c.ceiling, limit))
			add(&beyond, c.excess)
			add(&beyond, max(c.ceiling-limit, 0))
		}
	}
	// With takeover, bases move too, and rows do not say whose base a ceiling contains. An
	// older and a newer row may then claim the same base, which counts once.
	if b.Doc.TakeoverPPM != nil {
		ceilings = min(ceilings, limit)
	}
	if loweredLimit := b.ShedTo(); loweredLimit > 0 || b.Paused() {
		if b.Paused() {
			loweredLimit = 0
		}
		for _, i := range slices.Concat(v.nonAdaptingPeers(b)) {
			add(&loweredLimit, max(b.Total[i]-b.ShedTarget(i), 0))
		}
		ceilings = min(ceilings, loweredLimit)
	}
	return ceilings + beyond
}

func (v *view) sum(b *core.Budget) api.Sum {
	s := api.Sum{Budget: b.Name, Unit: b.Doc.Unit, Limit: Units(b.Doc.Spec.Budget), Share: Units(v.enforced(b))}
	for _, demand := range b.View.Demand {
		s.Demand += Units(demand)
	}
	return s
}
