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
		Short: "Watch five local nodes enforce one budget through floods and a crash",
		Long: `Start five nodes, a load generator and an unprotected test service (the origin) on
this machine. The demo takes about a minute and runs through normal load, a flood, a
flash crowd, a crash, a restart and a throttling origin. It then prints what was served.
The exit code is 1 if the origin ever received more than the budget allows, or if clearly
fewer of the visitors' pages arrived whole than one central limiter would have served.

Without --limit, the demo measures this machine and sizes the budget to fit. If the
machine is still too busy for a reliable result, the demo reruns with half the load.

With --changes, the demo instead reconfigures the cluster under load. It lowers and
restores the budget, changes the reservations, and adds, removes and forgets a node.

With --tokens, three gateways share a model provider's account among teams. The demo
shows team keys, a dollar limit, a failing deployment, the bill, and how small teams
fare beside a greedy one. It takes a little over two minutes.

The demo picks free ports and leaves no processes or files behind.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if o.Exe, err = os.Executable(); err != nil {
				return err
			}
			// --short does not apply to the --changes demo, which must wait for the protocol's
			// timeouts.
			o.JSON = p.json
			if short && !changes {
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
	cmd.Flags().Var((*perSecond)(&o.Limit), "limit", "the `RATE` of the budget; the load grows with it (default: what this machine can sustain, at most 1000/s)")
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
		Short: "Run the demo's origin, which accepts and records every request",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return untilSignal(cmd.Context(), demo.ServeOrigin)
		},
	}
}
