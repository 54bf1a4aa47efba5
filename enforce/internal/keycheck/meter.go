package keycheck

import (
	"context"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
)

// Meter corrects the charges of a request as its cost becomes known.
type Meter struct{ *ledger }

// Meter returns the check's meter. That of a nil Check has no charges.
func (h *Check) Meter() Meter {
	if h == nil {
		return Meter{}
	}
	return Meter{&h.ledger}
}

// Exhausted reports whether a key with a variable cost has used up its daily or monthly limit.
// Shorter windows are ignored, because they may renew while the request runs, and the check's copy
// of the remaining units would then be outdated.
func (m Meter) Exhausted() bool {
	for i := 0; m.ledger != nil && !m.Shadow && i < len(m.items); i++ {
		it := &m.items[i]
		for k := it.chargeSpan.from; k < it.chargeSpan.to && it.cost.Varies && !it.Shadow; k++ {
			if c := &m.charges[k]; c.OK && c.Amount.Calendar != "" && c.Remaining == 0 {
				return true
			}
		}
	}
	return false
}

// ChargeCompleted counts the work that is already complete (Cost.Done). Call it after Pay. In
// shadow mode it skips a key that is over its limit, whose debt would otherwise grow without bound.
func (m Meter) ChargeCompleted() {
	for i := 0; m.ledger != nil && i < len(m.items); i++ {
		it := &m.items[i]
		if it.cost.Done == 0 {
			continue
		}
		inShadow := it.Shadow || m.Shadow
		if inShadow && m.refusalOf(it) != cause.None {
			continue
		}
		for k := it.chargeSpan.from; k < it.chargeSpan.to; k++ {
			c := &m.charges[k]
			m.Counter.ChargeCompleted(c, it.cost.Done)
			c.Remaining -= min(max(c.Remaining, 0), it.cost.Done)
		}
	}
}

// Estimate updates the estimated cost of an admitted request, for the limits that take their costs
// from the named budget. It caps the cost at the key's remaining units. An excess would be carried
// into later windows, from which it could not be refunded if the estimate was too high.
func (m Meter) Estimate(budget string, units int64) {
	m.correct(budget, func(c *keylimit.Charge) {
		estimate := withinLimit(c, units)
		if c.Reserved() {
			c.Cost = estimate
		} else {
			m.Correct(c, estimate)
		}
	})
}

// Settle sets the actual cost of a request, for the limits that take their costs from the named
// budget. Any excess over the key's remaining units is carried into later windows as a debt.
func (m Meter) Settle(budget string, units int64) {
	m.correct(budget, func(c *keylimit.Charge) { m.Correct(c, units) })
}

func (m Meter) correct(budget string, setCost func(*keylimit.Charge)) {
	for i := 0; m.ledger != nil && i < len(m.charges); i++ {
		if c := &m.charges[i]; c.Entry.CostOf == budget && c.OK && !c.IsSlot() {
			before := c.Cost
			setCost(c)
			c.Remaining = min(max(c.Remaining+before-c.Cost, 0), c.Rule.Capacity())
		}
	}
}

// Reserves reports whether the request needs calls of Book.
func (m Meter) Reserves() bool { return m.ledger != nil && m.reserves }

// Book reports the cost so far of a model call, and renews its holds, for the limits that take their
// costs from the named budget. The cost is capped as in Estimate. Book may run concurrently with the
// methods that only read the result.
func (m Meter) Book(budget string, units int64) {
	for i := range m.charges {
		if c := &m.charges[i]; c.Entry.CostOf == budget {
			m.Counter.Book(c, withinLimit(c, units))
		}
	}
}

func withinLimit(c *keylimit.Charge, units int64) int64 {
	return min(units, c.Cost+max(c.Remaining, 0))
}

// KeepEstimates ends the holds of a model call. It charges the estimate wherever no actual cost has
// replaced it.
func (m Meter) KeepEstimates() {
	for i := 0; m.Reserves() && i < len(m.charges); i++ {
		if c := &m.charges[i]; c.Reserved() {
			m.Correct(c, c.Cost)
		}
	}
}

// BookEstimate calls [keylimit.Limits.BookEstimates] for the limits that take their costs from the named
// budget. The check must not correct those costs afterwards.
func (m Meter) BookEstimate(ctx context.Context, budget string, units int64) []byte {
	if m.ledger == nil {
		return nil
	}
	other := func(c keylimit.Charge) bool { return c.Entry.CostOf != budget }
	return m.BookEstimates(ctx, slices.DeleteFunc(slices.Clone(m.charges), other), units)
}
