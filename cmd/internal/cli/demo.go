package cli

import (
	"cmp"
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/demo"
	"github.com/subak-io/subak/internal/sim/drill"
)

func (p *program) demoCommand() *cobra.Command {
	o := demo.Options{Out: p.out, Err: p.err, Scale: 1}
	var short, changes, tokens bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch five nodes enforce one budget through floods, partitions and a crash",
		Long: `Run subak drill on a built-in file: five nodes on four continents share one budget
through a flood, partitions, packet loss, a crash and a deploy. The exit code is 1 if
the origin ever received more than the budget allows, or if the first class got less
than it is guaranteed.

With --keep, the demo then starts five nodes as processes, and keeps them under a
flood and a flash crowd, so that you can explore their dashboards.

With --changes, the demo instead reconfigures five processes under load. It lowers and
restores the budget, changes the reservations, and adds, removes and forgets a node.
Without --limit, both size the budget to fit this machine.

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
				return p.drillDemo(ctx, o, short)
			})
		},
	}
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "leave the cluster running and print the dashboard's address")
	cmd.Flags().BoolVar(&o.NoTTY, "plain", false, "show no live progress")
	cmd.Flags().BoolVar(&short, "short", false, "run only some of the phases, or shorter ones")
	cmd.Flags().BoolVar(&changes, "changes", false, "change budget, classes and nodes under load, in place of floods and a crash")
	cmd.Flags().Uint64Var(&o.Seed, "seed", 1, "random seed of the load generator")
	cmd.Flags().Var((*perSecond)(&o.Limit), "limit", "the `RATE` of the budget; the load grows with it (default: 100/s, or for processes what this machine can sustain, at most 1000/s)")
	cmd.Flags().BoolVar(&tokens, "tokens", false, "share a provider's requests and tokens among teams, in place of floods and a crash")
	cmd.MarkFlagsMutuallyExclusive("tokens", "changes")
	cmd.MarkFlagsMutuallyExclusive("tokens", "limit")
	return p.withJSON(cmd)
}

// drillDemo drills the built-in file.
func (p *program) drillDemo(ctx context.Context, o demo.Options, short bool) error {
	const defaultLimit = 100
	cfg, err := config.Parse("the demo's configuration", demo.File(cmp.Or(o.Limit, defaultLimit)))
	if err != nil {
		return err
	}
	d := &drillRun{program: p, Options: drill.Options{Seed: o.Seed}, quiet: o.NoTTY}
	if short {
		d.Phases = []string{"flood", "halves", "crash"}
	}
	if err := d.run(ctx, cfg); err != nil || !o.Keep {
		return err
	}
	return demo.Keep(ctx, o)
}

// shortScale shortens the phases of real processes to a third, which is still enough for each.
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
