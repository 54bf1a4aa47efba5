package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/chaos/mixed"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/report"
)

const (
	// minSeedsForCoverage is the minimum number of seeds for the coverage check. A campaign of this
	// size or larger fails if a required event never occurred.
	minSeedsForCoverage = 2000
	// progressEvery is the time between two lines of progress.
	progressEvery = 10 * time.Second
)

// campaign runs seeds on several goroutines and aggregates their results.
type campaign struct {
	adversary                string // the name of the runner
	runner                   chaos.Runner
	modes                    []chaos.Mode // the seeds rotate through these modes
	first                    uint64
	seeds, steps, jobs       int
	limit                    time.Duration
	json, keepGoing, verbose bool
	explainSeed              bool // print the log of the single seed

	mu    sync.Mutex // guards total
	total totals
}

// totals are the result of a campaign, as --json prints it.
type totals struct {
	Verdict    string           `json:"verdict"`
	OK         bool             `json:"ok"`
	Seeds      int              `json:"seeds"`
	Steps      int64            `json:"steps"`
	Actions    int64            `json:"actions"`
	Peak       float64          `json:"peak"`
	Trace      uint64           `json:"trace,string"` // the sum of the seeds' hashes, which does not depend on their order
	Violations []failure        `json:"violations"`
	Missing    []string         `json:"never_happened"`
	Seen       map[string]int64 `json:"seen"`

	counts  []int64 // by counter
	virtual time.Duration
}

// failure is a seed for which a checker reported a violation.
type failure struct {
	Seed    uint64 `json:"seed"`
	Profile string `json:"profile"`
	Checker string `json:"checker"`
	Detail  string `json:"detail"`
}

func (c *campaign) modeOf(seed uint64) chaos.Mode { return c.modes[seed%uint64(len(c.modes))] }

// run runs the campaign, prints its result, and returns the exit status.
func (c *campaign) run(ctx context.Context, out, errs io.Writer) int {
	limited, stop := context.WithTimeout(ctx, cmp.Or(c.limit, math.MaxInt64))
	defer stop()
	c.total.counts = make([]int64, len(c.runner.Counters()))
	start, lastProgress := time.Now(), time.Now()
	progress := func(done, all int) {
		if time.Since(lastProgress) >= progressEvery {
			lastProgress = time.Now()
			fmt.Fprintf(errs, "sim: %d of %d seeds in %v\n", done, all, lastProgress.Sub(start).Round(time.Second))
		}
	}
	// The only possible error is the end of the context, which the verdict reports.
	_ = sim.Parallel(limited, c.jobs, c.seeds, progress, func(n int) error {
		seed := c.first + uint64(n)
		res := c.runner.Run(seed, c.modeOf(seed), c.steps)
		c.add(res)
		if res.Violation != nil && !c.keepGoing {
			stop()
		}
		return nil
	})
	code := c.finish(ctx.Err() != nil, time.Since(start))
	if !c.json {
		c.print(out)
	} else if err := report.JSON(out, c.total); err != nil {
		return exitUsage
	}
	return code
}

func (c *campaign) add(res chaos.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &c.total
	t.Seeds++
	t.Steps += res.Steps
	t.Actions += res.Actions
	t.virtual += res.Virtual
	t.Peak = max(t.Peak, float64(res.PeakPPM)/1e6)
	t.Trace += res.Hash
	for i, n := range res.Seen {
		t.counts[i] += n
	}
	if v := res.Violation; v != nil {
		t.Violations = append(t.Violations, failure{res.Seed, res.Profile, v.Checker, v.Detail})
	}
}

// finish completes the totals and returns the exit status. It reports a required counter that
// stayed at zero as missing, if the campaign ran at least minSeedsForCoverage seeds.
func (c *campaign) finish(interrupted bool, took time.Duration) int {
	t := &c.total
	t.Seen = map[string]int64{}
	for i, k := range c.runner.Counters() {
		t.Seen[k.Name] = t.counts[i]
		if t.Seeds >= minSeedsForCoverage && k.Must && t.counts[i] == 0 && slices.ContainsFunc(c.modes, k.In) {
			t.Missing = append(t.Missing, k.Name)
		}
	}
	word, code := "ok", exitOK
	switch {
	case len(t.Violations) > 0:
		word, code = "VIOLATION", exitViolation
	case interrupted:
		word, code = "interrupted", exitInterrupted
	case len(t.Missing) > 0:
		word, code = "TOO LITTLE MET", exitTooLittle
	}
	t.OK = code == exitOK
	t.Verdict = fmt.Sprintf("sim: %s, %d seeds, %d steps, %d violations, peak %.3f, %.0f seeds/s",
		word, t.Seeds, t.Steps, len(t.Violations), t.Peak, float64(t.Seeds)/took.Seconds())
	return code
}

func (c *campaign) print(out io.Writer) {
	t := &c.total
	if c.verbose && !c.explainSeed {
		for i, k := range c.runner.Counters() {
			fmt.Fprintf(out, "%12d  %s: %s\n", t.counts[i], c.adversary, k.Name)
		}
		fmt.Fprintf(out, "%d actions, %v of virtual time, trace %016x\n", t.Actions, t.virtual.Round(time.Second), t.Trace)
	}
	if r, ok := c.runner.(mixed.Runner); ok && !c.explainSeed {
		fmt.Fprint(out, r.Summary(t.counts))
	}
	explain := func(seed uint64) { fmt.Fprintln(out, c.runner.Explain(seed, c.modeOf(seed), c.steps)) }
	switch {
	case c.explainSeed:
		explain(c.first)
	case c.keepGoing:
		for _, f := range t.Violations {
			detail, _, _ := strings.Cut(f.Detail, "\n")
			fmt.Fprintf(out, "seed %d: %s: %s (%s)\n", f.Seed, f.Checker, detail, f.Profile)
		}
	case len(t.Violations) > 0:
		explain(t.Violations[0].Seed)
	}
	for _, name := range t.Missing {
		fmt.Fprintf(out, "never happened: %s\n", name)
	}
	fmt.Fprintln(out, t.Verdict)
}
