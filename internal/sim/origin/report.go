package origin

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/load"
)

// Report summarizes the arrivals since the last reset.
type Report struct {
	Windows []time.Duration `json:"windows_ns"`
	Classes []string        `json:"classes"` // the last is "other"
	Phases  []PhaseReport   `json:"phases"`
	// Series counts arrivals [class][bin] since the reset, up to an hour.
	Bin     time.Duration `json:"bin_ns"`
	Series  [][]uint32    `json:"series"`
	Elapsed time.Duration `json:"elapsed_ns"`
	// Transit is the time from generator to origin, over all phases.
	Transit load.Latency `json:"transit"`
	// Dropped counts arrivals that did not fit in the log, and Evicted those that did not fit in a
	// window's buffer. Either can make peaks too low.
	Dropped uint64 `json:"dropped"`
	Evicted uint64 `json:"forgotten"`
}

// Arrived counts the arrivals of all phases and classes.
func (r *Report) Arrived() (sum uint64) {
	for _, p := range r.Phases {
		for _, n := range p.Arrivals {
			sum += n
		}
	}
	return sum
}

// PhaseReport summarizes one phase. Peaks holds, for each window length, the maximum number of
// arrivals in any window that ended in the phase.
type PhaseReport struct {
	Name     string       `json:"name"`
	Arrivals []uint64     `json:"arrivals"` // by class
	Peaks    []int        `json:"peaks"`
	Transit  load.Latency `json:"transit"`
}

// Report returns a copy of the state.
func (o *Origin) Report() Report {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := Report{
		Windows: o.cfg.Windows, Classes: o.cfg.Classes, Bin: bin,
		Elapsed: time.Duration(load.Monotonic() - o.start),
		Transit: o.transit.Latency(), Dropped: o.dropped, Evicted: o.live.evicted,
	}
	for _, s := range o.series {
		r.Series = append(r.Series, slices.Clone(s))
	}
	for i, p := range o.phases {
		r.Phases = append(r.Phases, PhaseReport{
			Name: p.name, Arrivals: slices.Clone(p.arrivals),
			Peaks: peaksOf(o.live, i, len(o.cfg.Windows)), Transit: p.transit.Latency(),
		})
	}
	return r
}

// Expectation is the bound that [Origin.Check] tests: any window of length w has at most
// Limit*(w+Spread+Burst) + Slots arrivals.
type Expectation struct {
	Limit int64 `json:"limit"` // requests/s
	// Changes lists the changes of the limit, in time order.
	Changes []Change      `json:"changes,omitempty"`
	Burst   time.Duration `json:"burst_ns"`
	Slots   int64         `json:"slots"`
	Spread  time.Duration `json:"spread_ns"`
	// TryAll excludes no arrival for its transit time if the bound holds for all of them. It then does
	// not matter how many have waited at a node, for tokens or after its start.
	TryAll bool `json:"try_all,omitempty"`
}

// Change is a new limit, in requests/s, that applies from time At.
type Change struct {
	At    int64 `json:"at"` // ns of [load.Monotonic]
	Limit int64 `json:"limit"`
}

func (c *Expectation) config(windows []time.Duration) (bound.Config, error) {
	b := bound.Config{
		Limit: allocator.Rate(c.Limit) * allocator.Unit, Burst: c.Burst, Slots: c.Slots, Spread: c.Spread,
		Windows: windows,
	}
	limits := []int64{c.Limit}
	for _, ch := range c.Changes {
		limits = append(limits, ch.Limit)
		b.Changes = append(b.Changes, bound.Change{At: ch.At, Limit: allocator.Rate(ch.Limit) * allocator.Unit})
	}
	for _, l := range limits {
		if l < 0 || l > limitMax {
			return b, fmt.Errorf("origin: limit %d is outside 0..%d", l, limitMax)
		}
	}
	return b, nil
}

// CheckResult is the result of [Origin.Check]. It covers only the logged arrivals whose transit
// time from the load generator was at most Expectation.Spread, except with Expectation.TryAll.
type CheckResult struct {
	Expectation Expectation `json:"claim"`
	Peaks       [][]int     `json:"peaks"`  // [phase][window]
	Slower      []uint64    `json:"slower"` // by phase: arrivals excluded because their transit time exceeded the spread
	// Bound is the result of the bound check over the entire run, for each configured window length
	// and for windows of any length.
	Bound bound.Report `json:"bound"`
}

// Check tests the logged arrivals against a bound. It takes about 0.1 µs per arrival.
func (o *Origin) Check(c Expectation) (CheckResult, error) {
	o.mu.Lock()
	// Safe without a copy, because the log is append-only.
	log := o.log
	phases := len(o.phases)
	windows := o.cfg.Windows
	o.mu.Unlock()
	j := CheckResult{Expectation: c, Slower: make([]uint64, phases)}
	config, err := c.config(windows)
	if err != nil {
		return j, err
	}
	checker, err := bound.New(config)
	if err != nil {
		return j, fmt.Errorf("origin: %w", err)
	}
	prompt := newPeaks(windows)
	for _, e := range log {
		if e.transit > int64(c.Spread) && !c.TryAll {
			j.Slower[e.phase]++
			continue
		}
		prompt.add(e.at, int(e.phase))
		if err := checker.Add(bound.Admission{At: e.at, Cost: 1}); err != nil {
			return j, fmt.Errorf("origin: %w", err)
		}
	}
	for i := range phases {
		j.Peaks = append(j.Peaks, peaksOf(prompt, i, len(windows)))
	}
	if j.Bound = checker.Report(); c.TryAll && !j.Bound.OK() {
		c.TryAll = false
		return o.Check(c)
	}
	return j, nil
}

// Arrivals counts the logged arrivals by class and time bin. The bins begin at start (in ns of
// [load.Monotonic]), and arrivals outside them are ignored. The last class is "other".
func (o *Origin) Arrivals(start int64, bin time.Duration, bins int) [][]uint32 {
	o.mu.Lock()
	log, classes := o.log, len(o.cfg.Classes) // safe without a copy, because the log is append-only
	o.mu.Unlock()
	all := make([][]uint32, classes)
	for k := range all {
		all[k] = make([]uint32, bins)
	}
	for _, e := range log {
		if e.at < start {
			continue
		}
		if i := (e.at - start) / int64(bin); i < int64(bins) {
			all[e.class][i]++
		}
	}
	return all
}

func peaksOf(p *peaks, phase, windows int) []int {
	if phase >= len(p.peak) {
		return make([]int, windows)
	}
	return slices.Clone(p.peak[phase])
}
