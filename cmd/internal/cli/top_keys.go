package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/subak-io/subak/internal/model/api"
)

// topResult is the output of subak top. Without key limits, its JSON equals that of api.Tenants.
type topResult struct {
	*api.Tenants
	Keys *api.RefusedKeys `json:"keys,omitempty"`
}

func notFound(err error) bool {
	no, ok := errors.AsType[*api.Refused](err)
	return ok && no.Status == http.StatusNotFound
}

// showTop prints the heaviest tenants and the most refused keys. The first argument may name a
// budget, a key limit, or both, so it is looked up as each.
func (a *nodeCommand) showTop(ctx context.Context, q api.TenantQuery, args []string) error {
	args = append(args, "", "")
	q.Budget, q.Class = args[0], args[1]
	return a.withClient(ctx, func(ctx context.Context, c *api.Client) error {
		var all topResult
		if q.Class == "" {
			// A 404 means that there is no such key limit.
			if keys, err := c.RefusedKeys(ctx, q.Budget, min(q.Top, api.RefusedKeysMax)); err == nil && len(keys.Limits) > 0 {
				all.Keys = &keys
			} else if err != nil && !notFound(err) {
				return err
			}
		}
		tenants, err := c.Tenants(ctx, q)
		if err == nil {
			all.Tenants = &tenants
		} else if all.Keys == nil || !notFound(err) {
			return err
		}
		p := pageFor(a.out)
		if !a.json {
			p.recentRefusals(ctx, c, q.Budget)
		}
		if all.Keys == nil || len(tenants.Classes)+len(tenants.Allowances) > 0 {
			p.text.WriteString(topPage(&tenants).text.String())
			if all.Keys != nil {
				p.line("")
			}
		}
		if all.Keys != nil {
			p.refusedKeys(all.Keys)
		}
		return a.show(all, p)
	})
}

// recentRefusals writes the overview's refusals of one limit, or of all if name is "". The other figures
// are worth showing without them.
func (p *page) recentRefusals(ctx context.Context, c *api.Client, name string) {
	o, err := c.Overview(ctx)
	if err != nil {
		return
	}
	o.Refusals = slices.DeleteFunc(o.Refusals, func(r api.Refusal) bool { return name != "" && r.Name != name })
	if len(o.Refusals) > 0 {
		p.paragraph("", o.Totals)
	}
	for _, problem := range o.Problems {
		if problem.Kind == "paused" {
			p.paragraph("", problem.Words)
		} else if problem.IsMiscount() && (name == "" || name == problem.Limit) {
			p.problem(&problem)
			p.line("")
		}
	}
	p.refusals(&o)
}

func (p *page) refusedKeys(all *api.RefusedKeys) {
	p.floods(all.Floods)
	for _, l := range all.Limits {
		verb := "refused"
		if l.Shadow {
			verb = "in shadow mode, would have refused"
		}
		p.line("key limit %s, %s per %s: %s %s request%s", l.Name, l.Limit, l.Per, verb, p.integer(l.Refusals), onlyIf(l.Refusals != 1, "s"))
		var rows [][]string
		for _, k := range l.Keys {
			shown := cmp.Or(terminalText(k.Address), k.Fingerprint)
			if k.Empty {
				shown += " (requests without a key)"
			}
			rows = append(rows, []string{number(float64(k.Refusals)), number(float64(k.Nodes)), cmp.Or(k.Limit, "default"), shown})
		}
		if len(rows) > 0 {
			p.table("  ", []string{">REFUSALS", ">NODES", "LIMIT", "KEY"}, rows)
		}
		p.line("")
	}
	p.paragraph("", fmt.Sprintf("Refusals are those of the last %d minutes at %s. For more on a key: subak key show NAME KEY", all.Minutes, count(all.Nodes, "node", "nodes")))
	if slices.ContainsFunc(all.Limits, func(l api.LimitRefused) bool {
		return l.Hidden && slices.ContainsFunc(l.Keys, func(k api.RefusedKey) bool { return k.Address == "" })
	}) {
		p.paragraph("", "The values of descriptors are hidden because they may be secrets; set usage.names or SUBAK_USAGE_NAMES=true to show them.")
	}
	if len(all.Missing) > 0 {
		p.line("No answer from %s.", list(all.Missing))
	}
}
