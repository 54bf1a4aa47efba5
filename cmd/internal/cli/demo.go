package cli

import (
	"context"

	"github.com/spf13/cobra"
)

// demoOptions are the flags of subak demo.
type demoOptions struct {
	keep    bool // leave the cluster running afterwards
	json    bool // print the result as JSON
	plain   bool // no live view, one line for each step
	short   bool // a third of the time
	changes bool // change everything instead
	tokens  bool // the gateway case instead
	seed    uint64
	limit   int64 // of the budget, requests/s
}

func (p *program) demoCommand() *cobra.Command {
	var o demoOptions
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch five nodes keep an origin at its cap through floods and a crash",
		Long: `Start an origin that enforces nothing, five nodes and a load generator on this
machine, and play about a minute of calm, flood, flash crowd, crash and restart.
A table then shows what was served. The exit code is 1 if the origin ever got more
than the budget allows.

Without --limit, the demo first measures this machine and sizes the budget to it. If the
machine gets too busy for a verdict all the same, it plays again with half the load.

With --changes, the demo changes the cluster under load instead. It cuts and restores
the budget, changes the reservations, and adds, removes and forgets a node.

With --tokens, three gateways share one key of a language model's provider, with limits
on requests and tokens, among three small teams and a greedy one. It takes two minutes.

The demo picks free ports and leaves no processes or files behind.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return untilSignal(cmd.Context(), func(ctx context.Context) error { return startDemo(ctx, p, o) })
		},
	}
	cmd.Flags().BoolVar(&o.keep, "keep", false, "leave the cluster running and print the dashboard's address")
	cmd.Flags().BoolVar(&o.plain, "plain", false, "print a line for each step instead of the live view")
	cmd.Flags().BoolVar(&o.short, "short", false, "run in a third of the time")
	cmd.Flags().BoolVar(&o.changes, "changes", false, "change budget, classes and nodes under load, in place of floods and a crash")
	cmd.Flags().Uint64Var(&o.seed, "seed", 1, "random seed of the load generator")
	cmd.Flags().Int64Var(&o.limit, "limit", 0, "the budget in requests/s; the load grows with it (default: what this machine carries, at most 1000)")
	cmd.Flags().BoolVar(&o.tokens, "tokens", false, "share a provider's requests and tokens among teams, in place of floods and a crash")
	cmd.MarkFlagsMutuallyExclusive("tokens", "changes")
	cmd.MarkFlagsMutuallyExclusive("tokens", "limit")
	p.jsonFlag(cmd, &o.json)
	return cmd
}
