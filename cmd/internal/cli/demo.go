package cli

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/sim/demo"
)

func (p *program) demoCommand() *cobra.Command {
	o := demo.Options{Out: p.out, Err: p.err, Scale: 1}
	var short, changes, tokens bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch five nodes keep an origin at its cap through floods and a crash",
		Long: `Start an origin that enforces nothing, five nodes and a load generator on this
machine, and play about a minute of calm, flood, flash crowd, crash, restart, and an origin
that throttles.
A table then shows what was served. The exit code is 1 if the origin ever got more
than the budget allows.

Without --limit, the demo first measures this machine and sizes the budget to it. If the
machine gets too busy for a verdict all the same, it plays again with half the load.

With --changes, the demo changes the cluster under load instead. It cuts and restores
the budget, changes the reservations, and adds, removes and forgets a node.

With --tokens, three gateways share a language model's provider among teams. It shows
their keys, a dollar limit, a deployment that fails and the bill, and then small teams
beside a greedy one. It takes a little over two minutes.

The demo picks free ports and leaves no processes or files behind.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if o.Exe, err = os.Executable(); err != nil {
				return err
			}
			if o.JSON = p.json; short && !changes { // --changes cannot be shortened, because it waits for the protocol's timeouts
				o.Scale = shortScale
			}
			return untilSignal(cmd.Context(), func(ctx context.Context) error {
				switch {
				case tokens:
					r, err := demo.RunTokens(ctx, o)
					return failUnless(err, err == nil && r.OK)
				case changes:
					r, err := demo.RunChanges(ctx, o)
					return failUnless(err, err == nil && r.OK())
				}
				v, err := demo.Run(ctx, o)
				return failUnless(err, err == nil && v.OK())
			})
		},
	}
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "leave the cluster running and print the dashboard's address")
	cmd.Flags().BoolVar(&o.NoTTY, "plain", false, "print a line for each step instead of the live view")
	cmd.Flags().BoolVar(&short, "short", false, "run in a third of the time")
	cmd.Flags().BoolVar(&changes, "changes", false, "change budget, classes and nodes under load, in place of floods and a crash")
	cmd.Flags().Uint64Var(&o.Seed, "seed", 1, "random seed of the load generator")
	cmd.Flags().Var((*perSecond)(&o.Limit), "limit", "the `RATE` of the budget; the load grows with it (default: what this machine carries, at most 1000/s)")
	cmd.Flags().BoolVar(&tokens, "tokens", false, "share a provider's requests and tokens among teams, in place of floods and a crash")
	cmd.MarkFlagsMutuallyExclusive("tokens", "changes")
	cmd.MarkFlagsMutuallyExclusive("tokens", "limit")
	return p.withJSON(cmd)
}

// shortScale shortens the one-minute demo to a third, which is still enough for every phase.
const shortScale = 1.0 / 3

// originCommand returns the hidden command that runs the demo's origin server as a separate
// process.
func (p *program) originCommand() *cobra.Command {
	return &cobra.Command{
		Use: demo.OriginCommand, Hidden: true, Args: cobra.NoArgs,
		Short: "The demo's origin: enforces nothing, remembers arrivals",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return untilSignal(cmd.Context(), demo.ServeOrigin)
		},
	}
}
