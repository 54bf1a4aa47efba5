package accounts

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

// heavyTenant holds the metric values of one of the tenants with the highest usage.
type heavyTenant struct {
	total api.Totals
	own   usage.Account // excludes counts transferred from other nodes, which PromQL's rate() would show as traffic
}

// Collector exports metrics for the allowances, and for the tenants of each class with the highest
// cost this month. usage.metrics sets the number of tenants. The ranking by monthly cost changes
// slowly, which limits series churn.
func (a *Accounts) Collector() prometheus.Collector {
	class := status.Each(func(all *api.Tenants, f func(*api.TenantClass, ...string)) {
		for _, k := range all.Classes {
			f(&k, k.Budget, k.Class)
		}
	}, "budget", "class")
	allowance := status.Each(func(all *api.Tenants, f func(*api.Allowance, ...string)) {
		for _, x := range all.Allowances {
			f(&x, x.Budget, x.Tenant, x.Name, x.Per)
		}
	}, "budget", "tenant", "name", "per")
	tenant := status.Each(a.heavyTenants, "budget", "class", "tenant", "name")
	return &status.Collector[api.Tenants]{Read: a.scrape, Families: []status.Family[api.Tenants]{
		tenant("tenant_requests_total", "Requests of a heavy tenant that this node admitted this month.", func(t *heavyTenant) float64 { return float64(t.own.Requests) }),
		tenant("tenant_refusals_total", "Requests of a heavy tenant that this node refused this month.", func(t *heavyTenant) float64 { return float64(t.own.Refusals) }),
		tenant("tenant_month_used", "Units of a heavy tenant in this node's totals of the month. Refunds lower it.", func(t *heavyTenant) float64 { return float64(t.total.Used) }),
		tenant("tenant_month_requests", "Admitted requests of a heavy tenant in this node's totals of the month.", func(t *heavyTenant) float64 { return float64(t.total.Requests) }),
		class("class_month_used", "Units of all tenants of a fair class in this node's totals of the month.", func(k *api.TenantClass) float64 { return float64(k.Total.Used) }),
		class("class_tenant_part_rate", "Rate that a busy tenant of weight 1 gets over all nodes, units per second; 0 unless the class is overloaded.",
			func(k *api.TenantClass) float64 { return k.Part }),
		allowance("allowance_amount", "Units that all nodes together may admit in a day or month.", func(x *api.Allowance) float64 { return float64(x.Amount) }),
		allowance("allowance_used", "Units of the present day or month that all nodes have used.", func(x *api.Allowance) float64 { return float64(x.Used) }),
		allowance("allowance_here", "Units that this node can still admit without its peers.", func(x *api.Allowance) float64 { return float64(x.Here) }),
		status.NewFamily("usage_unsaved_requests", "Requests whose counts are in memory only, because the disk has failed.",
			func(_ *api.Tenants, add status.Add) { add(float64(a.totals.unsavedRequests())) }),
		status.NewFamily("usage_passed_requests_total", "Requests whose counts this node has taken from another, given to one, or written to its log.", func(_ *api.Tenants, add status.Add) {
			add(float64(a.totals.taken.Load()), "taken")
			add(float64(a.totals.given.Load()), "given")
			add(float64(a.totals.logged.Load()), "logged")
		}, "how"),
	}}
}

func (a *Accounts) scrape() *api.Tenants {
	if !a.InUse() {
		return nil
	}
	all, err := a.Tenants(api.TenantQuery{By: "cost", Top: a.deps.Config.Usage.Metrics})
	if err != nil {
		return nil // the main loop is stalled, which other metrics report
	}
	return &all
}

func (a *Accounts) heavyTenants(all *api.Tenants, f func(*heavyTenant, ...string)) {
	for _, k := range all.Classes {
		for _, t := range k.Tenants {
			if t.Total == (api.Totals{}) {
				continue // the tenant has sent requests only to other nodes
			}
			id, _ := epoch.ParseID(t.ID)
			f(&heavyTenant{t.Total, a.totals.store.Own(usage.Class{Budget: k.Budget, Name: k.Class}, id)}, k.Budget, k.Class, t.ID, t.Name)
		}
	}
}
