package accounts

import (
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// boundsTenants reports whether the budget has a class with a per-tenant limit (tenants.each) but
// without fair sharing among tenants.
func boundsTenants(now int64, b *core.Budget) bool {
	for k := range b.Classes() {
		if _, counted := b.Limiter.Tenants(k).MostRefused(now); counted {
			return true
		}
	}
	return false
}

// refusedTenants lists the tenants that this node refuses most often, for the classes that have a
// per-tenant limit but no fair sharing among tenants.
func (a *Accounts) refusedTenants(t loop.Turn, q api.TenantQuery) (classes []api.TenantClass) {
	for _, b := range t.Core.Budgets() {
		for k, spec := range b.Doc.Spec.Classes {
			if !selects(q.Budget, b.Name) || !selects(q.Class, spec.Name) {
				continue
			}
			refused, counted := b.Limiter.Tenants(k).MostRefused(t.Now)
			if !counted {
				continue
			}
			c := api.TenantClass{
				Budget: b.Name, Class: spec.Name, Unit: b.Doc.Unit, PeriodSeconds: a.periods.Seconds(a.deps.File(), b),
				RefusalsOnly: true, Known: len(refused), Tenants: []api.Tenant{},
			}
			for _, x := range refused {
				c.Total.Refusals, c.Total.Refused = c.Total.Refusals+x.Refusals, c.Total.Refused+x.Units
				if id := epoch.IDOf(x.Name).String(); selects(q.ID, id) {
					c.Tenants = append(c.Tenants, api.Tenant{
						ID: id, Name: x.Name, Weight: 1, Nodes: 1, RefusedRate: x.Rate, Total: api.Totals{Refusals: x.Refusals, Refused: x.Units},
					})
				}
			}
			classes = append(classes, c)
		}
	}
	return classes
}

func explainRefusals(node string, c *api.TenantClass) []string {
	t := &c.Tenants[0]
	return []string{
		node + " refuses " + c.RateWords(t.RefusedRate) + " of it now, and has refused " + api.AmountWords(t.Total.Refusals, "") + " of its requests so far.",
		"The class is not fair, so only refusals are counted by tenant, and each node has only its own counts.",
	}
}
