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
	limit := &api.LimitChange{}
	r := api.ChangeRequest{Limit: limit}
	cmd := &cobra.Command{
		Use:   "limit NAME RATE...",
		Short: "Change one limit of a running cluster, and nothing else",
		Long: `Set the limit of the budget or key limit NAME, at any node. The command builds on
the newest configuration that the node has, even if that is still waiting for an
unreachable node. It ends by printing at which nodes the limit is in force.

The classes of a budget keep their parts of the limit. For a key limit, each RATE
replaces the default amount with the same period; its other amounts, plans and keys stay.

The nodes save the new limit, but no file changes. With --pin, no reload, deploy,
rollback, restart or "subak apply" changes the value. Only this command does: --unpin
returns to the value that is deployed by then, and a RATE without --pin also ends the pin.

Without --pin, a reload leaves the limit alone as long as the file has the value that
this command replaced. A file or program with another value can end it, and "subak apply"
always does.`,
		Example: `  subak limit api 10/s --pin
  subak limit api --unpin
  subak limit tokens '400k tokens/min' --dry-run
  subak limit per-key 200k/month`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case !limit.Unpin && len(args) == 1:
				return &failure{exitUsage, errors.New("the new value is missing"), "add a rate, as in subak limit NAME 10/s"}
			case !limit.Unpin:
				return cobra.MinimumNArgs(2)(cmd, args)
			case limit.Pin || len(args) != 1:
				return &failure{exitUsage, errors.New("--unpin takes only the name of a limit"), "write subak limit NAME --unpin"}
			}
			return nil
		},
		RunE: c.runWithClient(func(ctx context.Context, client *api.Client, args []string) error {
			limit.Name, limit.Amounts = args[0], args[1:]
			return c.changeLimit(ctx, client, r)
		}),
	}
	cmd.Flags().BoolVar(&limit.Pin, "pin", false, "keep this value until subak limit changes or unpins it")
	cmd.Flags().BoolVar(&limit.Unpin, "unpin", false, "end the pins of NAME, so that its deployed value applies again; takes no RATE")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "print the plan and change nothing")
	return c.withFlags(c.withYes(cmd))
}

func (c *changeRunner) changeLimit(ctx context.Context, client *api.Client, r api.ChangeRequest) error {
	now, err := c.submit(ctx, client, r)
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

// wherePage says at which nodes a new limit is in force, and what can end it.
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
	p, subject := &page{}, l.Name+" "+strings.Join(l.Amounts, " ")
	if l.Unpin {
		subject = "the deployed value of " + l.Name
	}
	list := func(nodes []string, format string) {
		if len(nodes) > 0 {
			p.line(format, subject, strings.Join(api.Abbreviate(nodes, 20), ", "))
		}
	}
	list(inForce, "%s is in force at %s")
	list(waiting, "%s is not fully in force yet at %s; subak change says why")
	list(silent, "%s is not confirmed by %s; a node that is cut off keeps its part of the limit that it last got")
	switch {
	case l.Pin:
		p.line("it is pinned; to end that: subak limit %s --unpin", l.Name)
	case !l.Unpin:
		p.line("a reload, deploy or rollback with another value, or subak apply, can end this; --pin prevents that")
	}
	return p
}
