package keycheck

import (
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// BookInterval is how often a model call must call [Meter.Book].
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
