package config

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

// tenantBurst returns the size of a tenant's bucket, as a duration at the rate of tenants.each.
func (b *Budget) tenantBurst(t *Tenants) time.Duration {
	return cmp.Or(t.Burst, t.Each.Period, b.BurstInForce())
}

// addTenantSizes adds to sizes two tenant settings for which the stored format of the
// cluster-wide configuration has no field: the period of tenants.each, and whether a tenant's limit
// that equals the budget's limit was set explicitly.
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
