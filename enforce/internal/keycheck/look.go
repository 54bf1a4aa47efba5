package keycheck

import (
	"context"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Each visits every limit of a decided tab that is not in shadow mode.
func (t *Hold) Each(visit func(keyapi.Result)) {
	for i := 0; t != nil && i < len(t.items); i++ {
		if it := &t.items[i]; !it.Shadow {
			t.each(it, visit)
		}
	}
}

// Inspect visits the limits whose key is the tenant alone, whatever requests they match, as they
// stand over all nodes. The tab must be empty, and pays nothing. Look reports false, and visits
// nothing, if a count cannot be had.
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
		if result.Limit.Cause == cause.KeyLimit { // it is spent, but nothing was refused
			result.Limit.Cause = cause.None
		}
		visit(result)
	})
	return true
}
