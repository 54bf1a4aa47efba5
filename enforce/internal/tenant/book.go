package tenant

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// ChargeCompleted charges and counts work that is done, in place of Take and CountAdmitted. It may leave a debt.
func (t *Tenant) ChargeCompleted(now int64, core int, dominant int64) {
	if t.bounded { // only a bucket that exists can owe
		if _, out := t.table.bounds.Take(t.key, t.terms(now, 1)); out == keyed.Taken {
			t.returnToBound(1)
		}
	}
	t.Adjust(now, t.cost)
	if t.limit = nil; t.fair != nil { // Adjust has counted for the limit
		t.served(core, dominant, false)
	}
}

// CountMoreRefused adds units to a refusal that has been counted, and reports whether they are
// demand of the class.
func (t *Tenant) CountMoreRefused(why cause.Cause, units int64, again bool) (demand bool) {
	if t.fair != nil {
		u := t.fair.registry.usageOf(t.account, 0)
		if u.refused.Add(units); again {
			u.repeated.Add(units)
		}
		if t.limit != nil && why != cause.Blocked {
			t.limit.Stripe(0).CountRefused(units, false)
		}
	}
	return !why.OfTenant()
}
