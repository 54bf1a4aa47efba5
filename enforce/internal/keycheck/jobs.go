package keycheck

import (
	"context"
	"slices"

	"github.com/subak-io/subak/internal/keylimit"
)

// KeepOnly removes the keys of all limits that do not take their costs from the named budget. Call it
// before Pay.
func (h *Check) KeepOnly(budget string) {
	h.items = slices.DeleteFunc(h.items, func(it item) bool { return it.CostOf != budget })
}

// BookEstimate calls [keylimit.Limits.BookEstimates] for the limits that take their costs from the named
// budget. The check must not correct those costs afterwards.
func (h *Check) BookEstimate(ctx context.Context, budget string, units int64) []byte {
	if h == nil {
		return nil
	}
	other := func(c keylimit.Charge) bool { return c.Entry.CostOf != budget }
	return h.BookEstimates(ctx, slices.DeleteFunc(slices.Clone(h.charges), other), units)
}
