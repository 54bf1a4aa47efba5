package config

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/model/epoch"
)

// perNode ends a rate in tenants.each. Every other rate in the file is for the whole cluster.
const perNode = " per node"

// TenantBound is the value of tenants.each: a percentage, or a rate such as "50/s per node".
type TenantBound struct {
	Portion
	IsPlainRate bool // the rate lacks perNode
}

// MarshalText writes the bound as the file does.
func (b TenantBound) MarshalText() ([]byte, error) {
	text, err := b.Portion.MarshalText()
	if b.IsRate && !b.IsPlainRate {
		text = append(text, perNode...)
	}
	return text, err
}

// UnmarshalText also accepts a plain rate, because the fix for that depends on the budget.
func (b *TenantBound) UnmarshalText(text []byte) error {
	portion, isPerNode := strings.CutSuffix(string(text), perNode)
	if err := b.Portion.UnmarshalText([]byte(strings.TrimSpace(portion))); err != nil {
		return err
	}
	if isPerNode && !b.IsRate {
		return yamlfile.Wrong(fmt.Sprintf("%q is a percentage, which is the same for a node as for the cluster", text), "write "+portion)
	}
	b.IsPlainRate = b.IsRate && !isPerNode
	return nil
}

// Warning implements [yamlfile.Warner].
func (b TenantBound) Warning(text string) string {
	return b.Portion.Warning(strings.TrimSuffix(text, perNode))
}

// plainRateFix offers both things that a plain rate in tenants.each can be meant for.
func plainRateFix(b *Budget, each TenantBound) string {
	rate, _ := each.Portion.MarshalText()
	return fmt.Sprintf("write %[1]s%[2]s to keep that; or, to give each tenant %[1]s in the whole cluster, remove each (or all of tenants, unless it is fair), "+
		"and add {name: %[3]s-tenants, per: {tenant: true}, limit: %[1]s, cost_of: %[3]s} to key_limits", rate, perNode, b.Name)
}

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
