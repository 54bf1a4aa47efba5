package keycheck

import (
	"context"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Each calls visit with the result for every amount, such as 10/s, of every key of the request.
// Call it after Pay. Limits in shadow mode are skipped.
func (t *Hold) Each(visit func(keyapi.Result)) {
	for i := 0; t != nil && i < len(t.items); i++ {
		if it := &t.items[i]; !it.Shadow {
			t.each(it, visit)
		}
	}
}

// Inspect calls visit with the tenant's cluster-wide usage of every limit that is keyed by the
// tenant alone, regardless of the limit's match conditions. The hold must be empty, and nothing is
// charged. If any count is unavailable, Inspect visits nothing and returns false.
func (t *Hold) Inspect(ctx context.Context, tenant string, visit func(keyapi.Result)) bool {
	if t == nil {
		return true
	}
	for i := range t.limits {
		if l := &t.limits[i]; len(l.per) == 1 && l.per[0].From == policy.Tenant {
			from := len(t.text)
			t.text = append(t.text, l.per[0].Normalize(tenant)...)
			t.add(item{limit: l}, from)
			t.addCharges(&t.items[len(t.items)-1])
		}
	}
	if len(t.charges) > 0 && !t.Counter.Inspect(ctx, t.charges) {
		return false
	}
	t.Each(func(result keyapi.Result) {
		if result.Limit.Cause == cause.KeyLimit { // the limit is exhausted, but no request was refused
			result.Limit.Cause = cause.None
		}
		visit(result)
	})
	return true
}
