package status

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

// This file computes the total rate that the live nodes enforce.
//
// Adding up the nodes' shares would be wrong. Their gossip rows (periodic status messages) differ
// in age, so capacity that has just moved would count at both the old and the new holder. Instead,
// capacity is counted at its source: a loan counts at the lender, whichever node uses it. Each
// addend then depends on a single row, whose age does not matter.
//
// The sum exceeds the limit only if a node has more than its base, if a node lends more than it
// has, or if this node's limiter enforces more than its ledger allows. A single row proves such a
// violation, so the violation can be reported without waiting for other rows.

// contribution is the capacity that originates at one node: the part that the node uses itself plus
// the part that it lends.
type contribution struct {
	ceiling allocator.Rate // the part within the node's ceiling
	excess  allocator.Rate // the part above the node's ceiling, which is a violation
}

func contributionOf(total, ceiling allocator.Rate) contribution {
	return contribution{min(total, ceiling), max(total-ceiling, 0)}
}

// contribution computes the contribution of the live node at roster position i: from its newest
// gossip row or, for this node, from the ledger and the limiter.
func (v *view) contribution(b *core.Budget, i int) contribution {
	m := &v.ledger.Members[i]
	if m.Self {
		own := &v.ledger.Budgets[b.Index]
		return contributionOf(max(b.Limiter.Schedule().ShareWithDelegated(v.Now, nil)-own.Borrowed, 0)+own.Lent, max(own.Ceiling, own.Lent))
	}
	if m.Epoch != v.ledger.Epoch { // under another epoch, the row may list the budgets in another order
		return contribution{ceiling: b.View.Ceilings[i]}
	}
	section := &v.Core.Ledger().PeerRow(m.Node).Sections[b.Index]
	var lent allocator.Rate
	for _, loan := range section.Loans {
		lent += loan.Amount
	}
	return contributionOf(max(lent, section.Ceiling), section.Ceiling)
}

// enforced returns the total rate that the live nodes enforce for a budget.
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
	// With takeover, a node's ceiling may include the base share of an absent node, and its gossip
	// row does not show whose. Two rows of different age may then include the same base share, so
	// cap the sum at the limit.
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
	counts := make([]enforce.Counts, b.Classes())
	b.Limiter.Counts(counts)
	for i := range b.Total {
		for k := range counts {
			s.Offered += v.offered(b, i, k, counts)
		}
	}
	return s
}
