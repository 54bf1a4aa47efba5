package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"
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
	f := flag.NewFlagSet("mutants", flag.ContinueOnError)
	f.SetOutput(errs)
	only := f.String("only", "", "run only this mutant, or those of this adversary: schedule, timed, churn, mixed or allowance")
	seeds := f.Int("seeds", 0, "at most so many seeds for each; 0 means as listed")
	jobs := f.Int("jobs", 2, "how many at once")
	asJSON := f.Bool("json", false, "print the outcomes as JSON")
	list := f.Bool("list", false, "print the mutants and run none")
	keep := f.String("keep", "", "build in this directory and leave the sources and the simulator there")
	build := f.Bool("build", false, "with -keep: only build")
	if err := f.Parse(args); err != nil {
		return exitError
	}
	chosen := choose(*only)
	if len(chosen) == 0 {
		fmt.Fprintf(errs, "mutants: there is no mutant %q; -list names them\n", *only)
		return exitError
	}
	if *list {
		printList(out, chosen)
		return exitOK
	}
	b, err := newBuilder(*keep)
	if err != nil {
		fmt.Fprintln(errs, "mutants:", err)
		return exitError
	}
	if *keep == "" {
		defer func() { _ = os.RemoveAll(b.dir) }()
	}
	start := time.Now()
	bin, err := b.simulator(ctx)
	if err != nil {
		fmt.Fprintln(errs, "mutants:", err)
		return exitError
	}
	if *build {
		return exitOK
	}
	t := table{out: out}
	if *asJSON {
		t.out = io.Discard
	}
	t.head()
	b.huntAll(ctx, bin, chosen, *seeds, max(1, *jobs), t.row)
	if *asJSON {
		e := json.NewEncoder(out)
		e.SetIndent("", "  ")
		if err := e.Encode(t.rows); err != nil {
			return exitError
		}
	}
	line, code := t.verdict(time.Since(start))
	if *asJSON {
		out = errs
	}
	fmt.Fprintln(out, line)
	return code
}

// choose returns the mutant of that name, those of that kind of adversary, or all for none.
func choose(only string) []Mutant {
	var chosen []Mutant
	for _, m := range Mutants() {
		if only == "" || m.Name == only || m.Adversary.Kind == only {
			chosen = append(chosen, m)
		}
	}
	return chosen
}
