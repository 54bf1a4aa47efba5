package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/drill"
	"github.com/subak-io/subak/internal/sim/evaluation"
	"github.com/subak-io/subak/internal/sim/topology"
)

// drillRun is one run of subak drill, or of subak demo.
type drillRun struct {
	*program
	drill.Options
	topology, trace, html string
	quiet                 bool
}

func (p *program) drillCommand() *cobra.Command {
	d := &drillRun{program: p}
	cmd := &cobra.Command{
		Use:   "drill [FILE...]",
		Short: "Run a configuration through floods, partitions, a crash and a deploy",
		Long: `Run complete nodes with the file's nodes, budgets and key limits through eight phases:
calm, flood, halves, cut, loss, crash, flap and deploy. Print what reached an
unprotected origin, beside one central limiter, and what you should know.

The exit code is 1 if a limit was exceeded, or if a first class got less than it is
guaranteed. The nodes run in this process, in virtual time, so a slow machine changes
no result. They use none of the file's addresses, backends, secrets or directories.
A large file is scaled down, and the report says how.`,
		Example: `  subak drill -c subak.yaml
  subak drill -c subak.yaml --topology rtt.csv --trace monday.csv --html drill.html
  subak drill -c subak.yaml --phases halves,crash --json`,
		Args: p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.LoadToDrill(p.files(args), p.env, cmd.Flags())
			if faults, ok := errors.AsType[config.Faults](err); ok {
				result := checkResult{Faults: faults, Warnings: []string{}}
				return failUnless(p.show(result, result.page(strings.Join(p.files(args), " "))), false)
			}
			if err != nil {
				return err
			}
			if err := d.checkReportPath(); err != nil {
				return err
			}
			if err := d.readInputs(cfg); err != nil {
				return err
			}
			return untilSignal(cmd.Context(), func(ctx context.Context) error { return d.run(ctx, cfg) })
		},
	}
	p.withConfig(cmd)
	f := cmd.Flags()
	f.StringVar(&d.topology, "topology", "", "node locations, matched by name: cities22, five or a .csv of round-trip times (default cities22)")
	f.StringVar(&d.trace, "trace", "", "CSV file with a budget's demand; its busiest time step replaces the visitors")
	f.StringVar(&d.Budget, "budget", "", "drill only the budget with this `NAME`; --trace needs it if the file has several")
	f.StringSliceVar(&d.Phases, "phases", nil, "run only these `PHASES`, such as halves,crash")
	f.StringVar(&d.html, "html", "", "write a report with charts to this `FILE`")
	f.Uint64Var(&d.Seed, "seed", 1, "seed of the requests, the lost packets and the keys' owners")
	f.BoolVar(&d.quiet, "quiet", false, "do not show progress")
	return p.withJSON(cmd)
}

// checkReportPath spares the user a drill whose report cannot be saved.
func (d *drillRun) checkReportPath() error {
	if d.html == "" {
		return nil
	}
	f, err := os.CreateTemp(filepath.Dir(d.html), ".drill")
	if err != nil {
		return &failure{exitUsage, fmt.Errorf("--html: cannot write to %s: %w", filepath.Dir(d.html), errors.Unwrap(err)), ""}
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// readInputs reads the topology and the trace.
func (d *drillRun) readInputs(cfg *config.Config) error {
	if d.topology != "" {
		top, err := topology.Find(d.topology)
		if err != nil {
			return err
		}
		d.warn(top.Warnings...)
		d.Topology = &top
	}
	if d.trace == "" {
		return nil
	}
	at := slices.IndexFunc(cfg.Budgets, func(b config.Budget) bool { return b.Name == d.Budget || len(cfg.Budgets) == 1 })
	if at < 0 {
		return &failure{exitUsage, fmt.Errorf("--trace has the demand of one budget, and the file has %d", len(cfg.Budgets)), "name a budget of the file with --budget"}
	}
	names := evaluation.Names{Nodes: drill.Roster(cfg, d.Topology)}
	for _, c := range cfg.Budgets[at].Classes {
		names.Classes = append(names.Classes, c.Name)
	}
	trace, err := (&simRun{program: d.program, trace: d.trace, quiet: d.quiet}).readTrace(names)
	if err != nil {
		return err
	}
	d.Demand = slices.Collect(slices.Chunk(busiestStep(trace), len(names.Nodes)))
	return nil
}

// busiestStep returns the demand of the time step that has the most, in units/s.
func busiestStep(trace *evaluation.Recorded) (busiest []float64) {
	most := -1.0
	for demand := range trace.Replay {
		step, total := make([]float64, len(demand)), 0.0
		for i, rate := range demand {
			step[i] = float64(rate) / float64(allocator.Unit)
			total += step[i]
		}
		if total > most {
			busiest, most = step, total
		}
	}
	return busiest
}

func (d *drillRun) run(ctx context.Context, cfg *config.Config) error {
	plan, err := drill.NewPlan(cfg, d.Options)
	if err != nil {
		return &failure{exitUsage, err, ""}
	}
	progress, stop := d.progress("phases", d.quiet)
	r, err := plan.Run(ctx, progress)
	stop()
	if ctx.Err() != nil {
		return errors.New("interrupted, so there is no result")
	}
	if err != nil {
		return err
	}
	if d.json {
		err = printJSON(d.out, r)
	} else {
		err = r.Text(d.out)
	}
	if err == nil && d.html != "" {
		err = atomicfile.Publish(d.html, r.HTML)
	}
	return failUnless(err, r.OK)
}
