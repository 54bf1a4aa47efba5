package keycheck

import (
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// BookInterval is how often a model call must call [Check.Book].
const BookInterval = keylimit.RenewInterval

// reserve turns the estimates among an item's charges, which begin at the index from, into holds.
// Those of PaidWork only respect the holds of others.
func (h *Check) reserve(it *item, from int) {
	var spent int64 // in tokens, Units is a typical cost, and the prompt follows with Book
	if it.CostOf == policy.Priced {
		spent = it.cost.Units
	}
	for i := from; i < len(h.charges); i++ {
		switch c := &h.charges[i]; {
		case c.Cost <= 0 || c.IsSlot():
		case h.PaidWork:
			c.RespectReservations()
		default:
			c.Reserve(min(spent, c.Cost))
			h.reserves = true
		}
	}
}

// Reserves reports whether the request needs calls of Book.
func (h *Check) Reserves() bool { return h != nil && h.reserves }

// Book reports the cost so far of a model call, and renews its holds, for the limits that take their
// costs from the named budget. The cost is capped as in Estimate. Book may run concurrently with the
// methods that only read the result.
func (h *Check) Book(budget string, units int64) {
	for i := range h.charges {
		if c := &h.charges[i]; c.Entry.CostOf == budget {
			h.Counter.Book(c, withinLimit(c, units))
		}
	}
}

func withinLimit(c *keylimit.Charge, units int64) int64 {
	return min(units, c.Cost+max(c.Remaining, 0))
}

// KeepEstimates ends the holds of a model call. It charges the estimate wherever no actual cost has
// replaced it.
func (h *Check) KeepEstimates() {
	for i := 0; h.Reserves() && i < len(h.charges); i++ {
		if c := &h.charges[i]; c.Reserved() {
			h.Correct(c, c.Cost)
		}
	}
}
