// Command sim runs a fault campaign: many seeds of a simulator, in virtual time. It prints one
// verdict line. The exit status is 0 if all checks passed, 1 after a violation, 3 if a required
// situation never occurred, and 130 if the command was interrupted.
//
//	go run ./chaos/sim --seeds 1000000            the long campaign
//	go run ./chaos/sim --mode plain --seed 42 -v  one seed, step by step
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/chaos/mixed"
	"github.com/subak-io/subak/chaos/schedule"
	"github.com/subak-io/subak/chaos/timed"
)

const (
	exitOK          = 0
	exitViolation   = 1
	exitUsage       = 2
	exitTooLittle   = 3
	exitInterrupted = 130
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	debug.SetGCPercent(400) // the live heap is only a few MB, so garbage collection would dominate the run time
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	c, err := parse(args, errs)
	if errors.Is(err, flag.ErrHelp) {
		return exitOK // the usage is printed
	} else if err != nil {
		fmt.Fprintln(errs, "sim:", err)
		return exitUsage
	}
	return c.run(ctx, out, errs)
}

func parse(args []string, errs io.Writer) (c *campaign, err error) {
	c = &campaign{modes: chaos.Modes()}
	var o schedule.Options
	var profiles []string
	for _, p := range schedule.Profiles() {
		profiles = append(profiles, p.Name)
	}
	f := flag.NewFlagSet("sim", flag.ContinueOnError)
	f.SetOutput(errs)
	f.IntVar(&c.seeds, "seeds", 2000, "how many seeds")
	f.Uint64Var(&c.first, "first", 1, "the first seed")
	one := f.Uint64("seed", 0, "run this seed alone")
	mode := f.String("mode", "all", "all, or one of "+chaos.ModeNames)
	f.StringVar(&c.adversary, "adversary", "schedule", "schedule, timed, fetching or mixed")
	f.StringVar(&o.Profile, "profile", "", "the schedule adversary's only profile: "+strings.Join(profiles, ", "))
	file := f.String("schedule", "", "replay the schedule in this file on --seed and one --mode")
	f.IntVar(&c.steps, "steps", 1000, "steps of a seed of the schedule adversary")
	faults := f.Int("faults", 0, fmt.Sprintf("faults of a seed; by default %d for the adversaries timed and fetching, and %d for mixed", timed.Faults, mixed.Faults))
	f.BoolVar(&c.keepGoing, "keep-going", false, "list the seeds that fail, and do not stop at the first")
	f.IntVar(&c.jobs, "jobs", runtime.GOMAXPROCS(0), "how many seeds at once")
	f.DurationVar(&c.limit, "time", 0, "stop after this long; 0 is no limit")
	f.BoolVar(&o.Takeover, "takeover", false, "give budgets a takeover at random, and let nodes hand over")
	f.BoolVar(&c.json, "json", false, "print the result as JSON")
	f.BoolVar(&c.verbose, "v", false, "with --seed: print every step; otherwise: print the counters")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if *one != 0 {
		c.first = *one
		c.seeds = 1
		c.explainSeed = c.verbose || *file != ""
	}
	if *mode != "all" {
		c.modes = c.modes[:1]
		c.modes[0], err = chaos.ParseMode(*mode)
	}
	switch {
	case err != nil:
	case c.steps < 1 || *faults < 0:
		err = errors.New("--steps and --faults must be 1 or more")
	case o.Profile != "" && !slices.Contains(profiles, o.Profile):
		err = fmt.Errorf("profile %q is none of %s", o.Profile, strings.Join(profiles, ", "))
	case *file != "" && (*one == 0 || len(c.modes) > 1):
		err = errors.New("--schedule needs --seed and one --mode")
	case *file != "":
		c.runner, err = readSchedule(*file, o)
	case c.adversary == "schedule":
		c.runner = schedule.New(o)
	case c.adversary == "timed":
		c.runner, c.steps = timed.Runner{Takeover: o.Takeover}, cmp.Or(*faults, timed.Faults)
	case c.adversary == "fetching":
		c.runner, c.steps = timed.Runner{Fetching: true}, cmp.Or(*faults, timed.Faults)
	case c.adversary == "mixed":
		c.runner, c.steps = mixed.Runner{}, cmp.Or(*faults, mixed.Faults)
	default:
		err = fmt.Errorf("adversary %q is not known", c.adversary)
	}
	return c, err
}

// replay is a chaos.Runner that executes a list of actions from a file, and makes no random
// choices.
type replay struct {
	*schedule.Runner
	actions []schedule.Action
}

func readSchedule(file string, o schedule.Options) (chaos.Runner, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	actions, err := schedule.Parse(string(text))
	return replay{schedule.New(o), actions}, err
}

func (r replay) Run(seed uint64, m chaos.Mode, _ int) chaos.Result {
	return r.Replay(seed, m, r.actions)
}

func (r replay) Explain(seed uint64, m chaos.Mode, _ int) string {
	return r.Describe(seed, m, r.actions)
}
