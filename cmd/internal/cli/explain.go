package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) explainCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var steering bool
	cmd := &cobra.Command{
		Use:   "explain BUDGET [CLASS [NODE]]",
		Short: "Explain a class's share of a budget, or a listener's choice of backend",
		Long: `Show how the share of a class on a node was computed, and what limits it. NODE
defaults to the node that you query. CLASS is optional if the budget has only one.
For the node that you query, the output also gives the reason for the class's demand.

With the arguments LISTENER [BACKEND [NODE]], show why a listener with steering sends
requests to a backend, and what would shift that traffic.`,
		Example: `  subak explain origin confirmed
  subak explain origin uncleared fra
  subak explain edge tokyo fra      why fra sends requests to the backend tokyo`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 3 {
				return errors.New("expected the arguments BUDGET [CLASS [NODE]]")
			}
			return nil
		},
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) error {
			args = append(args, "", "")
			if !steering {
				if err := a.explainShare(ctx, c, args[0], args[1], args[2]); err == nil || !namesListener(ctx, c, args[0]) {
					return err
				}
			}
			return a.explainSteering(ctx, c, args[0], args[1], args[2])
		}),
	}
	cmd.Flags().BoolVar(&steering, "steering", false, "explain the listener, even if a budget has the same name")
	explainTenants(cmd, a)
	return a.withFlags(cmd)
}

func (a *nodeCommand) explainShare(ctx context.Context, c *api.Client, budget, class, node string) error {
	class, err := classOf(ctx, c, budget, class)
	if err != nil {
		return err
	}
	e, err := c.Explain(ctx, budget, class, node)
	if err != nil {
		return err
	}
	if a.json {
		return printJSON(a.out, e)
	}
	// The explanation lacks the budget's unit, so fetch the unit from the status. If that fails,
	// print the figures per second.
	unit := "/s"
	if s, err := c.Page(ctx, api.PageQuery{Budget: e.Budget}); err == nil {
		unit = unitOf(&s, e.Budget)
	}
	return explainPage(&e, unit).writeTo(a.out)
}

// classOf returns named if it is not empty, and otherwise the budget's only class.
func classOf(ctx context.Context, c *api.Client, budget, named string) (string, error) {
	if named != "" {
		return named, nil
	}
	s, err := c.Page(ctx, api.PageQuery{Budget: budget})
	if err != nil {
		return "", err
	}
	b := s.Budget(budget)
	if b == nil {
		return "", &failure{exitRefused, fmt.Errorf("there is no budget %q", budget), "see subak status --all for the names"}
	}
	if len(b.Classes) == 1 {
		return b.Classes[0].Name, nil
	}
	return "", &failure{exitUsage, fmt.Errorf("budget %q has several classes", budget), "name one after the budget; subak status --all lists them"}
}

func unitOf(s *api.Status, budget string) string {
	if b := s.Budget(budget); b != nil && b.Unit != "" {
		return b.ShownUnit()
	}
	return "/s"
}

func explainPage(e *api.Explanation, unit string) *page {
	p := newPage("%s / %s on %s", e.Budget, e.Class, e.Node)
	var reason string
	if e.DemandReason != "" {
		reason = "reason: " + e.DemandReason
	}
	var rows [][]string
	for _, row := range []struct {
		label, note string
		value       float64
		always      bool
	}{
		{"demand", reason, e.Demand, true},
		{"base", "its own part when nobody borrows", e.Base, true},
		{"keeps", "of its own base", e.Kept, true},
		{"+ from peers", "unused by the same class on other nodes", e.Level1, false},
		{"+ borrowed", "from other classes", e.Borrowed, false},
		{"+ repeats", "spare, for repeats of refused requests", e.Repeats, false},
		{"+ headroom", "spare after all demand is met", e.Headroom, false},
		{"+ credits", "from classes with fewer credits", e.Credits, false},
		{"- credits", "to classes with more credits", -e.Credits, false},
		{"+ tenants", "from other nodes, for its tenants' parts", e.Tenants, false},
		{"- tenants", "to other nodes, for their tenants' parts", -e.Tenants, false},
		{"= target", "the result of the allocation", e.Target, true},
		{"lends", "to other classes and nodes", e.Lent, false},
		{"enforces", "in its own bucket; it may also spend tokens of the classes that lend", e.Share, e.Share >= 0},
	} {
		if row.always || api.PerPeriod(row.value, unit) >= 0.001 { // smaller values are rounding errors
			rows = append(rows, []string{row.label, rate(row.value, unit), row.note})
		}
	}
	p.table("  ", []string{"", ">", ""}, rows)
	return p.lines("  ", e.Words)
}
