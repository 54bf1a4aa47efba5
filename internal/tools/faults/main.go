// Command faults puts small faults into Go code, and lists those that no test notices. make faults runs it.
//
//	faults [-since COMMIT] [-among LIST] [-sample N -seed S] [-distance D] [PACKAGE...]
//
// A fault makes a condition false, takes the effect from one operand of && or ||, or swaps min and max.
// Checks for nil and for errors get none. All faults are compiled once, behind a switch, by an overlay,
// so the source files do not change. search.go says which tests run.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options are the command's arguments.
type options struct {
	dir      string
	patterns []string
	since    string
	among    string
	sample   int
	seed     uint64
	distance int
	budget   time.Duration
}

func main() {
	o := options{dir: "."}
	flag.StringVar(&o.since, "since", "", "take only the lines that differ from this `commit`")
	flag.StringVar(&o.among, "among", "", "take only the faults that an earlier run has listed in this `file`")
	flag.IntVar(&o.sample, "sample", 0, "draw this many lines, and one fault in each")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of the sample")
	flag.IntVar(&o.distance, "distance", 1, "whose tests run: 0 for a fault's own package, 1 also for those that import it, 2 for all that depend on it")
	flag.DurationVar(&o.budget, "budget", 20*time.Second, "the most time for the tests of one fault")
	flag.Parse()
	o.patterns = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v\nfaults: FAILED\n", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out, progress io.Writer) error {
	m, err := readModule(ctx, o.dir)
	if err != nil {
		return err
	}
	faults, err := chooseFaults(ctx, m, o)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "f") // short, because tests put Unix sockets there
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	overlay, err := writeOverlay(dir, m, faults)
	if err != nil {
		return err
	}
	s := &search{module: m, runner: newRunner(m.root, dir, overlay), budget: o.budget, progress: progress}
	if err := s.run(ctx, faults, o.distance+1); err != nil {
		return err
	}
	report(out, m.root, faults, s.verdicts)
	return nil
}

func chooseFaults(ctx context.Context, m *module, o options) ([]*fault, error) {
	listing, err := output(ctx, o.dir, "go", append([]string{"list"}, o.patterns...)...)
	if err != nil {
		return nil, err
	}
	paths := strings.Fields(listing)
	isChosen := func(line) bool { return true }
	if o.since != "" {
		var folders []string
		if isChosen, folders, err = m.changedSince(ctx, o.since); err != nil {
			return nil, err
		}
		paths = slices.DeleteFunc(paths, func(path string) bool {
			return !slices.Contains(folders, filepath.Join(m.root, strings.TrimPrefix(path, m.path)))
		})
	}
	faults, err := m.faultsIn(ctx, paths)
	if err != nil {
		return nil, err
	}
	faults = slices.DeleteFunc(faults, func(f *fault) bool { return !isChosen(f.place) })
	if o.among != "" {
		list, err := os.ReadFile(o.among)
		if err != nil {
			return nil, err
		}
		faults = listedIn(string(list), m.root, faults)
	}
	if o.sample > 0 {
		faults = sample(faults, o.sample, rand.New(rand.NewPCG(o.seed, 0)))
	}
	return faults, nil
}

func report(out io.Writer, root string, faults []*fault, verdicts map[*fault]*verdict) {
	noticed := 0
	for _, f := range faults {
		v := verdicts[f]
		if v.noticed {
			noticed++
			continue
		}
		outcome := fmt.Sprintf("tests that pass: %d", v.tried)
		if v.untried > 0 {
			outcome += fmt.Sprintf(", beyond the budget: %d", v.untried)
		} else if v.tried == 0 {
			outcome = "it changes no value in any test"
		}
		fmt.Fprintf(out, "%s:%d: %s (%s)\n", strings.TrimPrefix(f.place.file, root+"/"), f.place.number, f.change, outcome)
	}
	fmt.Fprintf(out, "faults: the tests notice %d of %d\n", noticed, len(faults))
}
