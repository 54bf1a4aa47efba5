package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) limitCommand() *cobra.Command {
	c := p.newChangeRunner()
	c.reachableSuffice = true
	var r api.ChangeRequest
	cmd := &cobra.Command{
		Use:   "limit NAME RATE...",
		Short: "Change one limit of a running cluster, and nothing else",
		Long: `Set the limit of the budget or key limit NAME, at any node. The command builds on
the newest configuration that the node has, even if that is still waiting for an
unreachable node. It ends by printing at which nodes the limit is in force.

The classes of a budget keep their parts of the limit. For a key limit, each RATE
replaces the default amount with the same period; its other amounts, plans and keys stay.

The nodes save the new limit, but no file changes. A reload leaves the limit alone as
long as the file has the value that this command replaced. To end that, set the file's
value again, reload a file with another value, or run "subak apply".`,
		Example: `  subak limit api 60/s
  subak limit tokens '400k tokens/min' --dry-run
  subak limit per-key 200k/month`,
		Args: cobra.MinimumNArgs(2),
		RunE: c.runWithClient(func(ctx context.Context, client *api.Client, args []string) error {
			r.Limit = &api.LimitChange{Name: args[0], Amounts: args[1:]}
			return c.changeLimit(ctx, client, r)
		}),
	}
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "print the plan and change nothing")
	return c.withFlags(c.withYes(cmd))
}

func (c *changeRunner) changeLimit(ctx context.Context, client *api.Client, r api.ChangeRequest) error {
	now, err := c.submit(ctx, client, r)
	if err != nil && strings.Contains(err.Error(), `unknown field "limit"`) {
		return &failure{exitRefused, errors.New("the node's version lacks this command"), "ask an upgraded node with --admin, or edit the whole file and run subak apply"}
	}
	if err != nil {
		return err
	}
	if err := c.print(planPage(&now)); err != nil {
		return err
	}
	if now.State == api.ChangeNone && !r.DryRun { // the limit may have been set before, and not be in force everywhere
		if now, err = client.Progress(ctx, now.Epoch); err != nil {
			return refusedChange(err)
		}
	}
	if now.State == api.ChangePlanned || now.State == api.ChangeNone {
		return c.finish(&now)
	}
	err = c.follow(ctx, client, &now)
	return errors.Join(err, c.print(wherePage(r.Limit, &now)))
}

// inForceWhereReached reports whether only unreachable nodes lack a change.
func inForceWhereReached(c *api.Change) bool {
	return len(c.Nodes) > 0 && !slices.ContainsFunc(c.Nodes, func(n api.ChangeNode) bool { return !n.InForce && !n.Silent })
}

// wherePage says at which nodes a new limit is in force.
func wherePage(l *api.LimitChange, c *api.Change) *page {
	var inForce, waiting, silent []string
	for _, n := range c.Nodes {
		switch {
		case n.InForce:
			inForce = append(inForce, n.Name)
		case n.Silent:
			silent = append(silent, n.Name)
		default:
			waiting = append(waiting, n.Name)
		}
	}
	p := &page{}
	list := func(nodes []string, format string) {
		if len(nodes) > 0 {
			p.line(format, l.Name+" "+strings.Join(l.Amounts, " "), strings.Join(api.Abbreviate(nodes, 20), ", "))
		}
	}
	list(inForce, "%s is in force at %s")
	list(waiting, "%s is not fully in force yet at %s; subak change says why")
	list(silent, "%s is not confirmed by %s; a node that is cut off keeps its part of the limit that it last got")
	return p
}
