//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/checker"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/run"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// These environment variables pass the result of the build to the process that restarts in new
// namespaces.
const (
	builtVariable   = "SUBAK_TESTBED_BUILT"
	versionVariable = "SUBAK_TESTBED_VERSION"
)

// runCompleted is the expectation that is reported as failed when a run does not complete.
const runCompleted = "the run goes through"

// options are the flags and arguments of testbed run.
type options struct {
	choice
	out      string
	seed     uint64
	size     int
	keepLogs bool
}

func runCommand(out io.Writer) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "run [NAME...]",
		Short: "Run the named scenarios, or the default list",
		Long: `Run scenarios, store each outcome, print the table of claims and write
report.html. The logs of the nodes are kept where a claim is broken. Ctrl-C ends
everything and leaves nothing behind.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.names = args
			return o.run(cmd.Context(), out)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.ci, "ci", false, "only the short list that runs at every change")
	f.StringVar(&o.group, "group", "", "the scenarios of this group, such as contention")
	f.StringVar(&o.variant, "variant", "", "only this variant: subak, static, naive, by-capacity, nearest or fixed-limit")
	f.StringVar(&o.out, "out", filepath.Join("bin", "testbed-out"), "directory for outcomes, logs and the report")
	f.Uint64Var(&o.seed, "seed", 0, "seed of load and network; 0 means 1")
	f.IntVar(&o.size, "size", 0, "run at this percentage of the rates and nodes; by default the largest size that the machine can run")
	f.BoolVar(&o.keepLogs, "keep-logs", false, "keep the logs even if every expectation is met")
	return cmd
}

func (o *options) run(ctx context.Context, out io.Writer) error {
	all, err := scenario.Files()
	if err != nil {
		return err
	}
	if err := o.validate(); err != nil {
		return err
	}
	if o.size != 0 && (o.size < smallest || o.size > 100) {
		return fmt.Errorf("--size %d is outside %d to 100", o.size, smallest)
	}
	picked, err := o.pick(all)
	if err != nil {
		return err
	}
	b, err := o.buildAndIsolate(ctx, out, picked)
	if err != nil {
		return &failure{exitUsage, err}
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	defer rig.RaisePriority()()
	started := time.Now()
	outcomes, err := o.runAll(ctx, out, picked, b.names())
	if len(outcomes) > 0 {
		fmt.Fprintln(out)
		err = errors.Join(err, conclude(out, o.out, outcomes, "testbed "+strings.Join(os.Args[1:], " ")))
	}
	if err != nil {
		return &failure{exitBroken, err}
	}
	line, kept := verdict(outcomes, time.Since(started))
	fmt.Fprintln(out, line)
	if !kept {
		return &failure{exitBroken, nil}
	}
	return nil
}

// buildAndIsolate builds the binaries and then restarts the program in new namespaces without a
// network. On success, it returns only in the restarted process.
func (o *options) buildAndIsolate(ctx context.Context, out io.Writer, picked []scenario.Scenario) (*builder, error) {
	b, err := newBuilder()
	if err != nil {
		return nil, err
	}
	if os.Getenv(builtVariable) != "" {
		return b, nil // this is the restarted process; see main
	}
	if err := missing(); err != nil {
		return nil, err
	}
	fmt.Fprintln(out, "testbed: building the nodes")
	if err := b.build(ctx, o.choice, picked); err != nil {
		return nil, err
	}
	_ = os.Setenv(versionVariable, b.version()) // fails only for an invalid name
	_ = os.Setenv(builtVariable, "1")
	return b, wan.Isolate()
}

// runAll runs every variant of every scenario. It continues after a failed run, unless ctx has
// ended.
func (o *options) runAll(ctx context.Context, out io.Writer, picked []scenario.Scenario, bins run.Binaries) (all []evidence.Outcome, err error) {
	total := 0
	for i := range picked {
		total += len(o.variants(&picked[i]))
	}
	n := 0
	for i := range picked {
		var m evidence.Machine
		earlier := map[evidence.Variant]map[string]time.Duration{}
		for k, v := range o.variants(&picked[i]) {
			n++
			s := newScreen(out, fmt.Sprintf("[%d/%d] %s", n, total, title(&picked[i], v)))
			s.say("%s", picked[i].Title)
			if k == 0 {
				if m, err = o.fit(ctx, s, &picked[i]); err != nil {
					return all, err
				}
			}
			outcome := o.runOne(ctx, s, &picked[i], run.Options{Variant: v, Binaries: bins, Machine: m, Earlier: maps.Clone(earlier)})
			s.End()
			if ctx.Err() == nil {
				s.conclude(&outcome)
			}
			earlier[v] = outcome.Run.MeanLatencies()
			if ctx.Err() != nil {
				return all, errors.New("interrupted")
			}
			if err := errors.Join(o.simulate(&picked[i], &outcome), store(o.out, &outcome)); err != nil {
				return all, err
			}
			all = append(all, outcome)
		}
	}
	return all, nil
}

// runOne runs one variant and checks the result. An incomplete run counts as a failed expectation.
func (o *options) runOne(ctx context.Context, s *screen, sc *scenario.Scenario, opt run.Options) evidence.Outcome {
	var verdicts []report.Claim
	opt.Seed = o.seed
	opt.Say = s.say
	opt.Progress = s.progress
	opt.Logs = filepath.Join(o.out, "logs")
	opt.Keep = func(r *evidence.Run) bool {
		verdicts = checker.Check(sc, r)
		broken := evidence.Outcome{Verdicts: verdicts}
		return o.keepLogs || !broken.Kept()
	}
	r, err := run.Run(ctx, sc, opt)
	if err != nil {
		if r.Scenario == "" {
			r.Scenario = sc.Name
			r.Title = sc.Title
			r.Variant = opt.Variant
			r.Started = time.Now()
		}
		verdicts = append(verdicts, report.Claim{Claim: runCompleted, Measured: err.Error(), Bound: "no failure"})
	}
	return evidence.Outcome{Run: r, Verdicts: verdicts}
}

// simulate runs the scenario's demand trace, if it has one, in the simulator, so that the report
// can compare it with the real run.
func (o *options) simulate(sc *scenario.Scenario, outcome *evidence.Outcome) error {
	v := outcome.Run.Variant
	if sc.Trace == nil || v != evidence.Subak && v != evidence.Static {
		return nil
	}
	c, err := o.simulation(sc.Sized(o.size))
	if err != nil {
		return err
	}
	row, err := c.Compare()
	outcome.Simulated = &row.Subak
	if v == evidence.Static {
		outcome.Simulated = &row.Static
	}
	return err
}

// simulation configures the simulator with the same budget, trace and seed as the real run.
func (o *options) simulation(s scenario.Scenario) (c contention.Simulation, err error) {
	c = contention.DefaultSimulation()
	c.Scenario = s.Trace.Name
	c.Limit = int64(s.Limit())
	c.Seed = cmp.Or(o.seed, scenario.Seed)
	c.Cycle = s.Trace.Cycle
	c.Cycles = s.Trace.Cycles
	c.First = s.Trace.First
	c.Speedup = max(1, s.Trace.Hasten)
	c.InsurancePPM = int64(s.Budget.Insurance)
	c.Topology, err = s.Net()
	return c, err
}
