package tenant

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// AppendSupplies appends an upper bound on the future admissions of each of the tenant's own
// limits.
func (t *Tenant) AppendSupplies(to []queue.Supply, v bucket.View) []queue.Supply {
	if t.bounded {
		to = t.table.tenantRate.AppendSupply(to, t.table.bounds.Level(t.key, t.table.tenantRate.Terms(v, t.cost)))
	}
	if t.limit == nil {
		return to
	}
	own := t.limit.At(v.Now())
	if t.limit.Own() && !t.limit.HoldsPeriod() {
		to = own.AppendRateSupply(to, 0, t.limit.Waiters(0).Fetchable(), cause.TenantLimit)
	}
	return own.AppendAllowanceSupplies(to, cause.TenantAllowance)
}
