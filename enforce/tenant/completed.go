package tenant

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// ChargeCompleted charges and counts work that is already done, in place of Take and CountAdmitted.
// It may overdraw the tenant's buckets.
func (t *Tenant) ChargeCompleted(now int64, core int, dominant int64) {
	if t.bounded { // create the tenant's bucket first, since only an existing bucket can be overdrawn
		if _, out := t.table.bounds.Take(t.key, t.terms(now, 1)); out == keyed.Taken {
			t.returnToBound(1)
		}
	}
	t.Adjust(now, t.cost)
	t.limit = nil
	if t.fair != nil { // Adjust has already updated the counters of the tenant's limit
		t.served(now, core, dominant, false)
	}
}

// CountMoreRefused adds units to a refusal that has already been counted, and reports whether those
// units count as demand of the class.
func (t *Tenant) CountMoreRefused(why cause.Cause, units int64, again bool) (demand bool) {
	if t.fair != nil {
		u := t.fair.registry.usageOf(t.account, 0)
		u.refused.Add(units)
		if again {
			u.repeated.Add(units)
		}
		if t.limit != nil && why != cause.Blocked {
			t.limit.Stripe(0).CountRefused(t.limit, units, false)
		}
	}
	return !why.OfTenant()
}
