package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

func (p *program) topCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var q api.TenantQuery
	orders := strings.Join(api.TenantOrders(), ", ")
	cmd := &cobra.Command{
		Use:   "top [BUDGET [CLASS] | KEY-LIMIT]",
		Short: "List the heaviest tenants, the allowances and the most refused keys",
		Long: `List what is refused now, and at which nodes, as subak status does. Then
list the heaviest tenants of each class with fair sharing, and the usage of each
allowance. For a class with only tenants.each, list the tenants that this node refuses most.

  USE, REFUSED              recent rates over all nodes
  NODES                     how many nodes report the tenant
  REQUESTS, COST, REFUSALS  marked HERE: this month's totals at the node that you query

Tenants are shown by id unless the node has usage.names set, because a name may be
an API key.

For each key limit, list up to 30 keys with the most refusals across all nodes in the last
five minutes. Keys other than addresses, teams and hosts are shown as fingerprints, which
subak key accepts. Limits from envoyproxy/ratelimit's files appear under names such as shop.user.

If a key limit has classes or is per host, first show the keys that are flooded now: what
is admitted and refused in each class, and at each node.`,
		Example: `  subak top
  subak top api --by refusals -n 5
  watch subak top`,
		Args: func(_ *cobra.Command, args []string) error {
			switch {
			case len(args) > 2:
				return errors.New("expected the arguments [BUDGET [CLASS]]")
			case !slices.Contains(api.TenantOrders(), q.By):
				return fmt.Errorf("--by %q is not one of %s", q.By, orders)
			case q.Top < 1 || q.Top > api.TenantsMax:
				return fmt.Errorf("--number must be from 1 to %d", api.TenantsMax)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.showTop(cmd.Context(), q, args) },
	}
	cmd.Flags().StringVar(&q.By, "by", "use", "sort order: "+orders)
	cmd.Flags().IntVarP(&q.Top, "number", "n", api.TenantsDefault, "how many tenants to list in each class, and keys in each key limit")
	return a.withFlags(cmd)
}

// showTenants prints the explanation of the tenant q.ID. If the node has no such tenant, it tries
// each of otherIDs.
func (a *nodeCommand) showTenants(ctx context.Context, q api.TenantQuery, args []string, otherIDs ...string) error {
	args = append(args, "", "")
	q.Budget, q.Class = args[0], args[1]
	return a.withClient(ctx, func(ctx context.Context, c *api.Client) error {
		t, err := c.Tenants(ctx, q)
		for _, id := range otherIDs {
			other := q
			if err == nil && len(t.Classes) == 0 {
				other.ID = id
				t, err = c.Tenants(ctx, other)
			}
		}
		switch {
		case err != nil:
			return err
		case len(t.Classes) == 0:
			return &failure{exitRefused, fmt.Errorf("%s has no tenant with the id %s", t.Node, q.ID), "see subak top and give an id with --tenant-id, or ask a node that gets the tenant's requests"}
		}
		return a.show(t, tenantPage(&t))
	})
}

// explainTenants adds --tenant and --tenant-id to the explain command. A tenant's name may be a
// secret, so only its hashed ID is sent to the node.
func explainTenants(cmd *cobra.Command, a *nodeCommand) {
	flags := cmd.Flags()
	cellArgs := cmd.Args
	cellRun := cmd.RunE
	name := flags.String("tenant", "", "explain the tenant with this name instead; BUDGET and CLASS are then optional")
	id := flags.String("tenant-id", "", "like --tenant, but with the id that subak top shows")
	cmd.Example += "\n  subak explain --tenant acme"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch _, isID := epoch.ParseID(*id); {
		case !flags.Changed("tenant") && !flags.Changed("tenant-id"):
			return cellArgs(cmd, args)
		case len(args) > 2 || flags.Changed("tenant") && flags.Changed("tenant-id"):
			return errors.New("expected one of --tenant and --tenant-id, and the arguments [BUDGET [CLASS]]")
		case flags.Changed("tenant"):
			*id = epoch.IDOf(tenant.Label(*name)).String()
		case !isID:
			return errors.New("--tenant-id must be 16 hexadecimal digits; give a name with --tenant")
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *id == "" {
			return cellRun(cmd, args)
		}
		return a.showTenants(cmd.Context(), api.TenantQuery{ID: *id, Top: 1}, args, idsShownAs(*name)...)
	}
}

// idsShownAs returns the tenant ID for a name that the user may have copied from subak top. That
// command shows a placeholder for the empty name, and escapes special characters, so the displayed
// text can differ from the real name. A text of 16 hexadecimal digits is not treated as an ID,
// because it may be a secret name, which must not be sent to the node unhashed.
func idsShownAs(text string) []string {
	if text == api.Unnamed {
		return []string{epoch.IDOf("").String()}
	}
	if name, err := url.PathUnescape(text); err == nil && name != text {
		return []string{epoch.IDOf(name).String()}
	}
	return nil
}

func tenantPage(all *api.Tenants) *page {
	p := &page{}
	for _, c := range all.Classes {
		for _, t := range c.Tenants {
			p.line("tenant %s in %s / %s", cmp.Or(t.Name, t.ID), c.Budget, c.Class)
			p.lines("  ", t.Words)
		}
	}
	return p
}

func topPage(all *api.Tenants) *page {
	p := &page{}
	for i := range all.Classes {
		if c := &all.Classes[i]; c.RefusalsOnly {
			p.refusedTable(all.Node, c)
		} else {
			p.tenantTable(c)
		}
	}
	var rows [][]string
	for _, a := range all.Allowances {
		rows = append(rows, []string{
			a.Budget, cmp.Or(a.Name, a.Tenant, "(all)"), api.AmountWords(a.Amount, a.Unit) + "/" + a.Per, api.AmountWords(a.Used, a.Unit),
			percent(float64(a.Used), float64(a.Amount)), a.Ends.UTC().Format("2006-01-02 15:04 MST"), a.State,
		})
	}
	if len(rows) > 0 {
		p.table("", []string{"BUDGET", "TENANT", ">ALLOWANCE", ">USED", ">", "RENEWED", "STATE"}, rows)
		p.line("")
	}
	if len(all.Classes) == 0 {
		p.line("No tenants are counted. To count them, give the budget or a class `tenants: {fair: true}`.")
		return p
	}
	if slices.ContainsFunc(all.Classes, func(c api.TenantClass) bool { return !c.RefusalsOnly }) {
		p.line("USE and REFUSED are rates over all nodes. Totals marked HERE are those of %s in %s.", all.Node, all.Month)
	}
	if !all.Names {
		p.line("Names are hidden because they may be secrets; set usage.names to show them.")
	} else if slices.ContainsFunc(all.Classes, lacksNames) {
		p.line("An id stands for a tenant that calls only nodes that do not give its name; ask one of them.")
	}
	return p
}

func lacksNames(c api.TenantClass) bool {
	return slices.ContainsFunc(c.Tenants, func(t api.Tenant) bool { return t.Name == "" })
}

func (p *page) tenantTable(c *api.TenantClass) {
	load := "not overloaded"
	if c.Part > 0 {
		load = "overloaded: a tenant of weight 1 gets " + c.RateWords(c.Part)
	}
	p.line("%s / %s: %s, %s", c.Budget, c.Class, count(c.Known, "tenant", "tenants"), load)
	var rows [][]string
	for _, t := range c.Tenants {
		limit, c := "-", c.Of(&t)
		if t.Blocked {
			limit = "blocked"
		} else if t.Limit > 0 {
			limit = c.RateWords(t.Limit)
		}
		rows = append(rows, []string{
			c.RateWords(t.Rate), c.RateWords(t.RefusedRate), fmt.Sprint(t.Nodes), number(t.Weight), limit,
			number(float64(t.Total.Requests)), api.AmountWords(t.Total.Used, c.Unit), number(float64(t.Total.Refusals)),
			cmp.Or(t.Name, t.ID), // the last column, because a long, wide or right-to-left name would misalign later columns
		})
	}
	if len(rows) > 0 {
		p.table("  ", []string{">USE", ">REFUSED", ">NODES", ">WEIGHT", ">LIMIT", ">REQUESTS HERE", ">COST HERE", ">REFUSALS HERE", "TENANT"}, rows)
	}
	p.line("")
}

// refusedTable writes the most refused tenants of a class without fair sharing, for which only this
// node's refusals are counted.
func (p *page) refusedTable(node string, c *api.TenantClass) {
	p.line("%s / %s: %s has refused %s; for their use and other nodes, set tenants.fair", c.Budget, c.Class, node, count(c.Known, "tenant", "tenants"))
	var rows [][]string
	for _, t := range c.Tenants {
		rows = append(rows, []string{c.RateWords(t.RefusedRate), number(float64(t.Total.Refusals)), cmp.Or(t.Name, t.ID)})
	}
	if len(rows) > 0 {
		p.table("  ", []string{">REFUSED HERE", ">REFUSALS HERE", "TENANT"}, rows)
	}
	p.line("")
}
