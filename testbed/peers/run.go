package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/counters"
	"github.com/subak-io/subak/testbed/peers/frontends"
	"github.com/subak-io/subak/testbed/peers/library"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/perkey"
	"github.com/subak-io/subak/testbed/peers/place"
	"github.com/subak-io/subak/testbed/peers/show"
)

type options struct {
	only   string
	rounds int
	smoke  bool
	json   bool
	list   bool
	noise  bool
	out    string
	node   string
	repo   string
}

func rootCommand(out, errs io.Writer, code *int) *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:   "bench-peers",
		Short: "Benchmark Subak against other limiters and check the results",
		Args:  cobra.NoArgs, SilenceErrors: true, SilenceUsage: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(c *cobra.Command, _ []string) error {
			var err error
			*code, err = o.run(c.Context(), out, errs)
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&o.only, "only", "", "measure only the cases whose name matches this regular expression")
	f.IntVar(&o.rounds, "rounds", 7, "rounds of a case, of which slow cases run a half or a third; at least 5 for a verdict")
	f.BoolVar(&o.smoke, "smoke", false, "see in a few seconds that everything runs; no verdict on speed")
	f.BoolVar(&o.json, "json", false, "print the report as JSON; the tables go to standard error")
	f.BoolVar(&o.noise, "noise", false, "compare each baseline with itself instead, to show how far noise moves a ratio from 1")
	f.BoolVar(&o.list, "list", false, "list cases and expectations, measure nothing")
	f.StringVar(&o.out, "out", "", "directory for report.txt, report.json and report.svg")
	f.StringVar(&o.node, "node", "bin/subak", "the subak program whose frontends are measured")
	f.StringVar(&o.repo, "repo", ".", "the source of Subak, for the build without counters")
	return c
}

// run runs the selected benchmarks and returns the exit code.
func (o *options) run(ctx context.Context, out, errs io.Writer) (int, error) {
	only, err := regexp.Compile(o.only)
	if err != nil {
		return exitUsage, fmt.Errorf("--only: %w", err)
	}
	if o.rounds < 5 && !o.smoke {
		return exitUsage, fmt.Errorf("--rounds %d: a verdict needs 5", o.rounds)
	}
	cases, where, err := o.cases()
	if err != nil {
		return exitUsage, err
	}
	chosen := slices.DeleteFunc(cases, func(c measure.Case) bool { return !only.MatchString(c.ID) })
	if len(chosen) == 0 {
		return exitUsage, fmt.Errorf("--only %q: no such case; see --list", o.only)
	}
	if o.list {
		list(out, chosen)
		return 0, nil
	}
	screen := out
	if o.json {
		screen = errs
	}
	var kept strings.Builder
	r := &run{options: o, screen: io.MultiWriter(screen, &kept), progress: screen}
	r.report = show.Report{Started: time.Now().UTC().Truncate(time.Second), Rounds: o.rounds, Smoke: o.smoke, Machine: hardware(where)}
	defer rig.RaisePriority()()
	ok := r.all(ctx, chosen)
	if err := ctx.Err(); err != nil {
		return exitShort, err
	}
	if o.json {
		err = r.report.JSON(out)
	}
	if o.out != "" && err == nil {
		err = r.save(kept.String())
	}
	if !ok || err != nil {
		return exitShort, err
	}
	return 0, nil
}

// cases returns all benchmark cases, at the scale that the flags select.
func (o *options) cases() ([]measure.Case, place.Place, error) {
	lib := library.Scale{Batch: 4 * time.Millisecond, Batches: 10}
	span := 10 * time.Second
	frontendScale := frontends.Scale{Batch: 100 * time.Millisecond, Batches: 8, Keys: 1_000_000}
	perKey := perkey.Scale{Decisions: 200_000, Batches: 4, Few: 100_000, Many: 10_000_000, Flood: 2_000_000}
	if o.smoke {
		o.rounds = 1
		perKey = perkey.Scale{Decisions: 2000, Batches: 1, Few: 1000, Many: 10_000, Flood: 30_000, Smoke: true}
		lib = library.Scale{Batch: time.Millisecond, Batches: 2}
		span = time.Second
		frontendScale = frontends.Scale{Batch: 50 * time.Millisecond, Batches: 2, Keys: 20_000, Smoke: true}
	}
	self, err := os.Executable()
	if err != nil {
		return nil, place.Place{}, err
	}
	node, err := filepath.Abs(o.node)
	if err != nil {
		return nil, place.Place{}, err
	}
	b := &frontends.Bench{Self: self, Node: node, Repo: o.repo, Place: place.Find(), Scale: frontendScale}
	if o.noise {
		return b.Noise(), b.Place, nil
	}
	all := append(lib.Cases(), counters.Scale(lib).Cases(o.repo)...)
	all = append(all, library.Stress(span)...)
	// The cases with the largest heap come last, so that their garbage collection slows no other
	// case.
	return withBounds(slices.Concat(all, b.Cases(), perKey.Cases())), b.Place, nil
}

func list(w io.Writer, cases []measure.Case) {
	for _, c := range cases {
		fmt.Fprintf(w, "%s: %s\n", c.ID, c.What)
		for _, cl := range c.Expectations {
			fmt.Fprintf(w, "  %-28s %-14s %-15s %s\n", cl.ID, cl.GoalText(), cl.BoundText(), cl.What)
		}
	}
}

type run struct {
	*options
	screen   io.Writer // for tables, which are printed and saved
	progress io.Writer // for progress output, which is not saved
	report   show.Report
	results  []measure.Result
}

// all runs the cases, prints the summary, and reports whether every expectation is within its
// regression bound.
func (r *run) all(ctx context.Context, cases []measure.Case) bool {
	began := time.Now()
	m := r.report.Machine
	fmt.Fprintf(r.screen, "%d cores of %s, %s, %s\n%s\n%d rounds of alternating batches; each figure is a median, each ratio that of its own round\n",
		m.Cores, m.CPU, m.OS, m.Go, m.Place, r.rounds)
	for i := range cases {
		if ctx.Err() != nil {
			return false
		}
		r.results = append(r.results, r.one(ctx, &cases[i])...)
	}
	r.report.Seconds = math.Round(time.Since(began).Seconds()*10) / 10
	r.report.AddResults(r.results)
	r.report.Verdict, r.report.OK = measure.Verdict(r.results)
	if r.smoke {
		r.report.Verdict += "; everything was run, without a verdict on speed"
	}
	fmt.Fprintf(r.screen, "\nsummary\n")
	show.Summary(r.screen, r.results)
	fmt.Fprintf(r.screen, "bench-peers: %s, %.0f s\n", r.report.Verdict, r.report.Seconds)
	return r.report.OK
}

// one runs one case and prints its results.
func (r *run) one(ctx context.Context, c *measure.Case) []measure.Result {
	fmt.Fprintf(r.screen, "\n%s: %s\n", c.ID, c.What)
	fmt.Fprint(r.progress, "  ")
	began := time.Now()
	f, err := c.Run(ctx, r.rounds, func(int) { fmt.Fprint(r.progress, ".") })
	fmt.Fprintf(r.progress, " %.0f s\n", time.Since(began).Seconds())
	var results []measure.Result
	for _, cl := range c.Expectations {
		res := cl.Check(f)
		if err != nil {
			res = cl.Fail(err.Error())
		}
		if r.smoke {
			res = res.Untimed()
		}
		results = append(results, res)
	}
	if err != nil {
		fmt.Fprintln(r.screen, "  not measured:", err)
		return results
	}
	show.Case(r.screen, c, f, results)
	r.report.AddCase(c, f)
	return results
}

func (r *run) save(text string) error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	m := r.report.Machine
	title := fmt.Sprintf("Ours beside others: measured ratio (bar), all rounds (line) and regression bound (ring); %d cores of %s", m.Cores, m.CPU)
	var data, chart bytes.Buffer
	errs := []error{r.report.JSON(&data), show.Chart(&chart, title, r.results)}
	for name, content := range map[string][]byte{"report.txt": []byte(text), "report.json": data.Bytes(), "report.svg": chart.Bytes()} {
		errs = append(errs, os.WriteFile(filepath.Join(r.out, name), content, 0o644))
	}
	return errors.Join(errs...)
}

func hardware(p place.Place) show.Machine {
	m := show.Machine{CPU: "unknown CPU", Cores: runtime.GOMAXPROCS(0), OS: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version(), Place: p.String()}
	info, _ := os.ReadFile("/proc/cpuinfo") // only Linux has it
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			m.CPU = strings.TrimSpace(value)
			break
		}
	}
	return m
}
