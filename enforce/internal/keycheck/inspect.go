package keycheck

import (
	"context"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Each calls visit with the result for every amount, such as 10/s, of every key of the request.
// Call it after Pay. Limits in shadow mode are skipped.
func (o Outcome) Each(visit func(keyapi.Result)) {
	for i := 0; o.ledger != nil && i < len(o.items); i++ {
		if it := &o.items[i]; !it.Shadow {
			o.each(it, func(result keyapi.Result, _ *keylimit.Charge) { visit(result) })
		}
	}
}

// Inspect calls visit with the tenant's cluster-wide usage of every limit that is keyed by the
// tenant alone, regardless of the limit's match conditions. The check must be empty, and nothing is
// charged. If any count is unavailable, Inspect visits nothing and returns false.
func (h *Check) Inspect(ctx context.Context, tenant string, visit func(keyapi.Result)) bool {
	if h == nil {
		return true
	}
	for i := range h.limits {
		if l := &h.limits[i]; len(l.per) == 1 && l.per[0].From == policy.Tenant {
			from := len(h.text)
			h.text = append(h.text, l.per[0].Normalize(tenant)...)
			h.add(item{limit: l}, from)
			h.addCharges(&h.items[len(h.items)-1])
		}
	}
	if len(h.charges) > 0 && !h.Counter.Inspect(ctx, h.charges) {
		return false
	}
	h.Outcome().Each(func(result keyapi.Result) {
		if result.Limit.Cause == cause.KeyLimit { // the limit is exhausted, but no request was refused
			result.Limit.Cause = cause.None
		}
		visit(result)
	})
	return true
}
