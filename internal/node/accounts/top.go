package accounts

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

// Tenants implements web.Backend. It uses the main loop only to copy the tenants' statistics, and
// builds the report on the caller's goroutine.
func (a *Accounts) Tenants(q api.TenantQuery) (api.Tenants, error) {
	var classes []tenants.Class
	var refused []api.TenantClass
	periods := map[string]int64{}
	allowances, err := loop.Query(a.deps.Calls, func(t loop.Turn) ([]api.Allowance, error) {
		classes, refused = t.Core.Accounts().Tenants(), a.refusedTenants(t, q)
		for _, b := range t.Core.Budgets() {
			periods[b.Name] = a.periods.Seconds(a.deps.File(), b)
		}
		return a.allowances(t), checkNames(t, q)
	})
	if err != nil {
		return api.Tenants{}, err
	}
	totals := a.totals.store.Snapshot()
	all := api.Tenants{Node: a.deps.Config.Node.Name, Month: totals.Month, Names: a.deps.Config.Usage.Names, Classes: []api.TenantClass{}}
	all.Allowances = slices.DeleteFunc(allowances, func(x api.Allowance) bool {
		return !selects(q.Budget, x.Budget) || x.Tenant != "" && !selects(q.ID, x.Tenant)
	})
	unnamed := map[epoch.TenantID]string{} // tenants without a name, each with a node that receives its requests
	for _, c := range classes {
		if !selects(q.Budget, c.Budget) || !selects(q.Class, c.Name) {
			continue
		}
		shown := a.tenantClass(&c, totals.Classes[usage.Class{Budget: c.Budget, Name: c.Name}], q)
		shown.PeriodSeconds = periods[c.Budget]
		for i := range shown.Tenants {
			t := &shown.Tenants[i]
			id, _ := epoch.ParseID(t.ID)
			x := c.Tenants[id]
			t.LimitPeriodSeconds = periods[x.LimitName]
			if all.Names && t.Name == "" && len(x.Nodes) > 0 {
				unnamed[id] = x.Nodes[0].Node
			}
		}
		if id, one := epoch.ParseID(q.ID); one {
			if len(shown.Tenants) == 0 {
				continue
			}
			shown.Tenants[0].Words = explainTenant(&all, shown.Of(&shown.Tenants[0]), c.Tenants[id])
		}
		all.Classes = append(all.Classes, shown)
	}
	a.nameFromPeers(all.Classes, unnamed)
	for _, c := range refused {
		a.keepTop(&c, "refusals", q.Top)
		if q.ID != "" {
			if len(c.Tenants) == 0 {
				continue
			}
			c.Tenants[0].Words = explainRefusals(all.Node, &c)
		}
		all.Classes = append(all.Classes, c)
	}
	return all, nil
}

// nameFromPeers fills in the tenant names that only other nodes have.
func (a *Accounts) nameFromPeers(classes []api.TenantClass, nodeOf map[epoch.TenantID]string) {
	a.names.fetch(nodeOf)
	for _, c := range classes {
		for i := range c.Tenants {
			if t := &c.Tenants[i]; t.Name == "" {
				id, _ := epoch.ParseID(t.ID)
				t.Name = a.shownName(t.ID, a.names.of(id))
			}
		}
	}
}

func selects(wanted, name string) bool { return wanted == "" || wanted == name }

func checkNames(t loop.Turn, q api.TenantQuery) error {
	switch b := share.Named(t.Core.Budgets(), q.Budget); {
	case q.Budget == "":
	case b == nil:
		return fmt.Errorf("%w: no budget %q", web.ErrNotFound, q.Budget)
	case !slices.ContainsFunc(b.Doc.Spec.Classes, func(c allocator.ClassSpec) bool { return selects(q.Class, c.Name) }):
		return fmt.Errorf("%w: budget %q has no class %q", web.ErrNotFound, q.Budget, q.Class)
	}
	return nil
}

func (a *Accounts) tenantClass(c *tenants.Class, accounts usage.Accounts, q api.TenantQuery) api.TenantClass {
	out := api.TenantClass{Budget: c.Budget, Class: c.Name, Unit: c.Unit, Part: c.Level, Tenants: []api.Tenant{}}
	for id, x := range accounts {
		out.Total = addTotals(out.Total, x)
		if _, ok := c.Tenants[id]; !ok && id != usage.Other {
			c.Tenants[id] = tenants.Tenant{Weight: 1}
		}
	}
	out.Known = len(c.Tenants)
	for id, y := range c.Tenants {
		t := api.Tenant{ID: id.String(), Name: cmp.Or(y.Name, accounts[id].Name), Weight: y.Weight, Limit: y.Limit, Blocked: y.Blocked, Nodes: len(y.Nodes), Total: addTotals(api.Totals{}, accounts[id])}
		for _, p := range y.Nodes {
			t.Rate, t.RefusedRate = t.Rate+p.Used, t.RefusedRate+p.Refused
		}
		if selects(q.ID, t.ID) {
			out.Tenants = append(out.Tenants, t)
		}
	}
	a.keepTop(&out, q.By, q.Top)
	return out
}

// keepTop sorts the tenants by the given criterion, keeps the first top of them, and hides their
// names unless usage.names is set.
func (a *Accounts) keepTop(c *api.TenantClass, by string, top int) {
	slices.SortFunc(c.Tenants, func(x, y api.Tenant) int { return cmp.Or(compareTenants(&y, &x, by), cmp.Compare(x.ID, y.ID)) })
	c.Tenants = c.Tenants[:min(len(c.Tenants), top)]
	for i := range c.Tenants {
		c.Tenants[i].Name = a.shownName(c.Tenants[i].ID, c.Tenants[i].Name)
	}
}

// shownName returns a tenant's printable name if usage.names permits showing it. Every name must
// pass through here before it reaches the admin interface.
func (a *Accounts) shownName(id, name string) string {
	switch {
	case id == epoch.IDOf("").String():
		return api.Unnamed
	case a.deps.Config.Usage.Names:
		return usage.Printable(name)
	}
	return ""
}

// allowances returns the state of each allowance in its current day or month.
func (a *Accounts) allowances(t loop.Turn) []api.Allowance {
	list := []api.Allowance{}
	for _, s := range t.Core.Accounts().Allowances(t.Now) {
		doc := share.Named(t.Core.Budgets(), s.Budget).Doc
		x := api.Allowance{Budget: s.Budget, Unit: doc.Unit, Per: string(s.Per), Ends: s.Ends, Amount: s.Amount, Used: s.Used, Here: s.Here, State: "ok"}
		if of := doc.Tenant; of != nil {
			x.Budget, x.Tenant = of.Budget, epoch.IDOf(of.Name).String()
			x.Name = a.shownName(x.Tenant, of.Name)
		}
		switch {
		case s.Unsaved:
			x.State = "unsaved"
		case s.Waiting:
			x.State = "waiting"
		case s.Spent:
			x.State = "spent"
		}
		list = append(list, x)
	}
	return list
}

func addTotals(t api.Totals, a usage.Account) api.Totals {
	return api.Totals{Requests: t.Requests + a.Requests, Used: t.Used + a.Used, Refusals: t.Refusals + a.Refusals, Refused: t.Refused + a.Refused}
}

func compareTenants(a, b *api.Tenant, by string) int {
	switch by {
	case "refusals":
		return cmp.Or(cmp.Compare(a.RefusedRate, b.RefusedRate), cmp.Compare(a.Total.Refusals, b.Total.Refusals))
	case "cost":
		return cmp.Compare(a.Total.Used, b.Total.Used)
	case "requests":
		return cmp.Compare(a.Total.Requests, b.Total.Requests)
	}
	return cmp.Or(cmp.Compare(a.Rate, b.Rate), cmp.Compare(a.Total.Used, b.Total.Used))
}
