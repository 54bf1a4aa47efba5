package config

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/model/epoch"
)

// TenantBurst returns how much time's worth of tenants.each a tenant of the budget has at once.
func (b *Budget) TenantBurst(t *Tenants) time.Duration {
	return cmp.Or(t.Burst, t.Each.Period, b.BurstInForce())
}

// TenantStart returns the whole units that a new tenant has under tenants.each; 0 for a percentage.
func (b *Budget) TenantStart(t *Tenants) int64 {
	units, _ := wide.Earned(int64(t.Each.Amount.Rate), b.TenantBurst(t))
	return units
}

// addTenantSizes adds how the limits of the budget's tenants were written, where the epoch's
// record cannot tell.
func (b *Budget) addTenantSizes(sizes epoch.Sizes) {
	for _, class := range b.Classes {
		if t := class.Tenants; t != nil && t.Each.Period > 0 {
			sizes[epoch.EachOf(b.Name, class.Name)] = epoch.Size{Period: t.Each.Period}
		}
	}
	for _, t := range b.limitedTenants() {
		if t.written && t.limit.Rate == b.Limit.Rate && len(t.allowances) > 0 {
			sizes[epoch.LimitOf(b.Name, t.name)] = epoch.Size{Written: true}
		}
	}
}
