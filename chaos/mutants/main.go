package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/rig"
)

// Exit statuses.
const (
	exitOK       = 0
	exitSurvivor = 1
	exitError    = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	fail := func(err error) int {
		fmt.Fprintln(errs, "mutants:", err)
		return exitError
	}
	f := flag.NewFlagSet("mutants", flag.ContinueOnError)
	f.SetOutput(errs)
	only := f.String("only", "", "run only this mutant, or those whose adversary has this word, such as timed, takeover or churn")
	seeds := f.Int("seeds", 0, "at most so many seeds for each; 0 means as listed")
	jobs := f.Int("jobs", 2, "how many at once")
	list := f.Bool("list", false, "print the mutants and run none")
	keep := f.String("keep", "", "build in this directory and leave the sources and the simulator there")
	if err := f.Parse(args); err != nil {
		return exitError
	}
	chosen := slices.DeleteFunc(Mutants(), func(m Mutant) bool { return m.Name != *only })
	if len(chosen) == 0 {
		chosen = slices.DeleteFunc(Mutants(), func(m Mutant) bool { return !strings.Contains(m.Adversary.String(), *only) })
	}
	if len(chosen) == 0 {
		return fail(fmt.Errorf("there is no mutant %q; -list names them", *only))
	}
	if *list {
		for _, m := range chosen {
			fmt.Fprintf(out, "%-30s %s\n", m.Name, m.Change)
		}
		return exitOK
	}

	start := time.Now()
	root, noRoot := rig.ModuleRoot()
	dir, err := filepath.Abs(*keep)
	if *keep == "" {
		dir, err = os.MkdirTemp("", "mutants")
		defer func() { _ = os.RemoveAll(dir) }()
	}
	if err = cmp.Or(noRoot, err); err != nil {
		return fail(err)
	}
	b := &builder{root, dir}
	if err := b.build(ctx, chosen); err != nil {
		return fail(err)
	}
	fmt.Fprintf(out, rowFormat, "mutant", "adversary", "caught by", "seeds", "peak/B", "rule kept")
	outcomes := make([]outcome, len(chosen))
	if err := sim.Parallel(ctx, *jobs, len(chosen), nil, func(i int) error {
		outcomes[i] = b.evaluate(ctx, &chosen[i], cmp.Or(*seeds, chosen[i].Adversary.Seeds))
		row, _ := outcomes[i].row()
		_, err := io.WriteString(out, row)
		return err
	}); err != nil {
		return fail(err)
	}
	line, code := verdict(outcomes, time.Since(start))
	fmt.Fprintln(out, line)
	return code
}
