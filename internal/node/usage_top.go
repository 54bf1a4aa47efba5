package node

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/usage"
	"github.com/subak-io/subak/internal/web"
)

// Tenants implements web.TenantBackend. The loop only copies the figures.
func (n *Node) Tenants(q api.TenantQuery) (api.Tenants, error) {
	var classes []tenants.Class
	var periods map[string]time.Duration
	allowances, err := answered(n, func(now int64) ([]api.Allowance, error) {
		classes, periods = n.core.Tenants(), n.periods
		return n.allowances(now), n.checkNames(q)
	})
	if err != nil {
		return api.Tenants{}, err
	}
	book := n.accounts.store.Snapshot()
	all := api.Tenants{Node: n.cfg.Node.Name, Month: book.Month, Names: n.cfg.Usage.Names, Classes: []api.TenantClass{}}
	all.Allowances = slices.DeleteFunc(allowances, func(a api.Allowance) bool {
		return !selects(q.Budget, a.Budget) || a.Tenant != "" && !selects(q.ID, a.Tenant)
	})
	for _, c := range classes {
		if !selects(q.Budget, c.Budget) || !selects(q.Class, c.Name) {
			continue
		}
		shown := n.tenantClass(&c, book.Classes[usage.Class{Budget: c.Budget, Name: c.Name}], q)
		shown.PeriodSeconds = int64(periods[c.Budget] / time.Second)
		if id, one := epoch.ParseID(q.ID); one {
			if len(shown.Tenants) == 0 {
				continue
			}
			shown.Tenants[0].Words = tenantWords(&all, &shown, c.Tenants[id])
		}
		all.Classes = append(all.Classes, shown)
	}
	return all, nil
}

func selects(wanted, name string) bool { return wanted == "" || wanted == name }

func (n *Node) checkNames(q api.TenantQuery) error {
	switch b := share.Named(n.core.Budgets(), q.Budget); {
	case q.Budget == "":
	case b == nil:
		return fmt.Errorf("%w: no budget %q", web.ErrNotFound, q.Budget)
	case !slices.ContainsFunc(b.Doc.Spec.Classes, func(c allocator.ClassSpec) bool { return selects(q.Class, c.Name) }):
		return fmt.Errorf("%w: budget %q has no class %q", web.ErrNotFound, q.Budget, q.Class)
	}
	return nil
}

func (n *Node) tenantClass(c *tenants.Class, accounts usage.Accounts, q api.TenantQuery) api.TenantClass {
	out := api.TenantClass{Budget: c.Budget, Class: c.Name, Unit: c.Unit, Part: c.Level, Tenants: []api.Tenant{}}
	for id, a := range accounts {
		out.Total = addTotals(out.Total, a)
		if _, ok := c.Tenants[id]; !ok && id != usage.Other {
			c.Tenants[id] = tenants.Tenant{Weight: 1}
		}
	}
	out.Known = len(c.Tenants)
	for id, x := range c.Tenants {
		t := api.Tenant{ID: id.String(), Name: cmp.Or(x.Name, accounts[id].Name), Weight: x.Weight, Limit: x.Limit, Nodes: len(x.Places), Total: addTotals(api.Totals{}, accounts[id])}
		for _, p := range x.Places {
			t.Rate, t.RefusedRate = t.Rate+p.Used, t.RefusedRate+p.Refused
		}
		if selects(q.ID, t.ID) {
			out.Tenants = append(out.Tenants, t)
		}
	}
	slices.SortFunc(out.Tenants, func(a, b api.Tenant) int { return cmp.Or(compareTenants(&b, &a, q.By), cmp.Compare(a.ID, b.ID)) })
	out.Tenants = out.Tenants[:min(len(out.Tenants), q.Top)]
	for i := range out.Tenants {
		out.Tenants[i].Name = n.shownName(out.Tenants[i].ID, out.Tenants[i].Name)
	}
	return out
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

// shownName is the only way by which a tenant's name reaches the admin interface.
func (n *Node) shownName(id, name string) string {
	switch {
	case id == epoch.IDOf("").String():
		return api.Unnamed
	case n.cfg.Usage.Names:
		return usage.Printable(name)
	}
	return ""
}

// allowances lists the present windows. Loop only.
func (n *Node) allowances(now int64) []api.Allowance {
	list := []api.Allowance{}
	for _, s := range n.core.Allowances(now) {
		doc := share.Named(n.core.Budgets(), s.Budget).Doc
		a := api.Allowance{Budget: s.Budget, Unit: doc.Unit, Per: string(s.Per), Ends: s.Ends, Amount: s.Amount, Used: s.Used, Here: s.Here, State: "ok"}
		if of := doc.Tenant; of != nil {
			a.Budget, a.Tenant = of.Budget, epoch.IDOf(of.Name).String()
			a.Name = n.shownName(a.Tenant, of.Name)
		}
		switch {
		case s.Unsaved:
			a.State = "unsaved"
		case s.Waiting:
			a.State = "waiting"
		case s.Spent:
			a.State = "spent"
		}
		list = append(list, a)
	}
	return list
}
