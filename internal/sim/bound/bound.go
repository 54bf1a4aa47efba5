// Package bound checks admissions against the bound that Subak promises: in any
// window of w seconds the admitted cost is at most
//
//	B*w + B*burst + one request for each bucket smaller than one request.
//
// It uses only the times and costs of admissions, in exact integers, so it shares nothing with
// the limiters that it checks. A window includes both of its ends.
//
// If B changes ([Config.Changes]), B*w is its integral over the window, and B*burst uses the
// limit at the start of the window. At the exact time of a change the smaller limit applies,
// because raising a limit adds no tokens at once and lowering it clamps them.
//
// A Checker takes admissions in time order and keeps only those within the longest window. It
// has no side effects and is not safe for concurrent use. Check handles a whole batch.
package bound

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Admission is one admitted request. At is in ns, on the same clock for all admissions, and Cost
// is in units.
type Admission struct {
	At   int64
	Cost int64
}

// Config defines the bound to check.
type Config struct {
	// Limit is B, the budget's rate, until the first of Changes.
	Limit allocator.Rate
	// Changes are the changes of the limit, in time order. They cannot be combined with Grain.
	Changes []Change
	// Burst is the documented burst as a duration: B*Burst units may arrive at once.
	Burst time.Duration
	// Slots is the number of token buckets whose size, rate x Burst, is less than one request. The
	// bound allows each of them one extra request of the given Cost (0 means 1).
	Slots int64
	Cost  int64
	// Spread is the variation in transit time between admission and timestamp. Each window is
	// checked against the bound of a window that is longer by Spread. Use 0 if admissions are
	// timestamped where they are decided.
	Spread time.Duration
	// Grain is the resolution to which times are rounded down, or 0 for no rounding. It limits a
	// Checker's memory to about (longest window / Grain) entries. Each window is checked against
	// the bound of a window that is longer by Grain.
	Grain time.Duration
	// Windows to check; empty means 100 ms, 1 s and 10 s.
	Windows []time.Duration
}

// Change is a new limit that takes effect at time At.
type Change struct {
	At    int64
	Limit allocator.Rate
}

// Errors of Add and New.
var (
	ErrOrder  = errors.New("admission is older than the one before")
	ErrCost   = errors.New("cost is negative")
	ErrConfig = errors.New("bound config")
)

// Result describes the window of one length that came closest to its bound, or exceeded it
// furthest.
type Result struct {
	Window time.Duration
	Peak   int64 // units admitted in that window; the maximum of all windows if the limit is constant
	Start  int64 // time of that window's first admission
	Bound  int64 // maximum units allowed
	Margin int64 // Bound - Peak; negative when the bound is broken
}

// OK reports whether the bound was kept.
func (r Result) OK() bool { return r.Margin >= 0 }

// String returns the result as one readable line.
func (r Result) String() string {
	verdict := "kept"
	if !r.OK() {
		verdict = "BROKEN"
	}
	return fmt.Sprintf("%v: peak %d of %d from %d: %s by %d", r.Window, r.Peak, r.Bound, r.Start, verdict, max(r.Margin, -r.Margin))
}

// Report is the outcome for every window length.
type Report struct {
	Total   int64    // units
	Results []Result // by rising window length
	// Level is the peak fill of a leaky bucket that admissions fill and Limit drains, in units,
	// rounded up. It is the strictest test, because it covers windows of every length. LevelMax is
	// the fill that B*Burst and Config.Slots allow, rounded down. LevelOK compares Level with
	// LevelMax before rounding.
	//
	// If the limit changes, LevelMax uses the largest limit. To compensate, a window that begins
	// under a smaller limit starts with the difference between the two burst allowances already in
	// the bucket.
	Level, LevelMax int64
	LevelOK         bool
}

// OK reports whether every window kept the bound.
func (r Report) OK() bool {
	for _, w := range r.Results {
		if !w.OK() {
			return false
		}
	}
	return r.LevelOK
}

// String returns one line per window.
func (r Report) String() string {
	var b strings.Builder
	for _, w := range r.Results {
		fmt.Fprintln(&b, w)
	}
	fmt.Fprintf(&b, "any length: level %d of %d", r.Level, r.LevelMax)
	return b.String()
}

// Worst returns the window with the smallest margin; the zero Result when there
// is none.
func (r Report) Worst() Result {
	if len(r.Results) == 0 {
		return Result{}
	}
	return slices.MinFunc(r.Results, func(a, b Result) int { return cmp.Compare(a.Margin, b.Margin) })
}

// Checker checks a stream of admissions.
type Checker struct {
	cfg     Config
	seen    bool
	last    int64
	total   int64
	windows []window
	// recent holds the admissions within the longest window. Admissions with the same timestamp
	// share an entry.
	recent  []Admission
	dropped int // number of entries removed from the front of recent
	limits  limits

	// level is the current fill of the leaky bucket (see Report.Level), and levelMax its peak. They
	// are scaled by microNs (a rate in micro-units/s times nanoseconds), so that draining needs no
	// rounding.
	level, levelMax uint128
}

type window struct {
	Result
	tail  int // index of the window's oldest entry, counting dropped entries too
	count int64
	worst int64 // smallest margin so far

}

// New returns a checker, or an error that wraps ErrConfig.
func New(cfg Config) (*Checker, error) {
	if len(cfg.Windows) == 0 {
		cfg.Windows = []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}
	}
	if cfg.Cost == 0 {
		cfg.Cost = 1
	}
	if cfg.Limit < 0 || cfg.Burst < 0 || cfg.Slots < 0 || cfg.Cost < 0 || cfg.Spread < 0 || cfg.Grain < 0 {
		return nil, fmt.Errorf("%w: negative field in %+v", ErrConfig, cfg)
	}
	if err := cfg.validateChanges(); err != nil {
		return nil, err
	}
	ws := slices.Sorted(slices.Values(cfg.Windows))
	if ws[0] < 0 {
		return nil, fmt.Errorf("%w: negative window %v", ErrConfig, ws[0])
	}
	c := &Checker{cfg: cfg}
	c.limits = newLimits(&c.cfg)
	for _, w := range ws {
		most := cfg.Bound(w)
		worst := most // the margin of an empty window
		if len(cfg.Changes) > 0 {
			worst = math.MaxInt64
		}
		c.windows = append(c.windows, window{Result: Result{Window: w, Bound: most}, worst: worst})
	}
	return c, nil
}

// Bound returns the maximum number of units that a window of length w may admit while the limit is
// Config.Limit.
func (c Config) Bound(w time.Duration) int64 {
	slack := satAdd(satAdd(int64(w), int64(c.Spread)), satAdd(int64(c.Burst), int64(c.Grain)))
	return product(c.Limit, slack).plus(c.slots()).floorUnits()
}

// slots returns the allowance for buckets smaller than one request, in micro-unit nanoseconds.
func (c Config) slots() uint128 {
	hi, slots := bits.Mul64(uint64(c.Slots), uint64(max(c.Cost, 1)))
	if hi > 0 {
		return uint128{math.MaxUint64, math.MaxUint64}
	}
	hi, lo := bits.Mul64(slots, microNs)
	return uint128{hi, lo}
}

// microNs is one unit of cost on the scale of a rate (micro-units/s) multiplied by a time (ns).
const microNs = 1_000_000 * 1_000_000_000

// Add records the next admission. Its time, rounded down to Grain, must not be before that of the
// previous admission.
func (c *Checker) Add(a Admission) error {
	if a.Cost < 0 {
		return fmt.Errorf("%w: %d at %d", ErrCost, a.Cost, a.At)
	}
	if g := int64(c.cfg.Grain); g > 0 {
		a.At -= ((a.At % g) + g) % g
	}
	if c.seen && a.At < c.last {
		return fmt.Errorf("%w: %d after %d", ErrOrder, a.At, c.last)
	}
	c.drain(a)
	c.seen, c.last = true, a.At
	c.total += a.Cost
	if n := len(c.recent); n > 0 && c.recent[n-1].At == a.At {
		c.recent[n-1].Cost += a.Cost
	} else {
		c.recent = append(c.recent, a)
	}
	for i := range c.windows {
		c.windows[i].slide(c, a)
	}
	// Admissions from before the start of the longest window are no longer needed.
	tail := c.windows[len(c.windows)-1].tail
	c.recent, c.dropped = c.recent[tail-c.dropped:], tail
	return nil
}

func (w *window) slide(c *Checker, a Admission) {
	w.count += a.Cost
	for {
		oldest := c.recent[w.tail-c.dropped]
		if a.At-oldest.At <= int64(w.Window) {
			break
		}
		// An entry may merge several admissions with one timestamp. Each of them was added to
		// w.count, so the entry's entire cost is subtracted.
		w.count -= oldest.Cost
		w.tail++
	}
	now := Result{Window: w.Window, Peak: w.count, Start: c.recent[w.tail-c.dropped].At, Bound: w.Bound}
	if len(c.cfg.Changes) > 0 {
		now.Bound = c.limits.maxUnits(a.At-int64(w.Window), a.At)
	}
	now.Margin = now.Bound - now.Peak
	if now.Margin < w.worst {
		w.Result, w.worst = now, now.Margin
	}
}

// drain updates the leaky-bucket level for admission a. It first subtracts the units that the limit
// allowed since the previous admission, but not below limits.minLevel, and then adds the cost of a.
func (c *Checker) drain(a Admission) {
	if !c.seen {
		c.limits.skipTo(a.At)
		c.level = c.limits.minLevel(a.At)
	} else {
		c.level = c.limits.drain(c.level, c.last, a.At)
	}
	c.level = c.level.plus(product(microNs, a.Cost))
	if c.levelMax.less(c.level) {
		c.levelMax = c.level
	}
}

// Report returns the outcome so far.
func (c *Checker) Report() Report {
	most := c.limits.full.plus(c.cfg.slots())
	r := Report{Total: c.total, Level: c.levelMax.ceilUnits(), LevelMax: most.floorUnits(), LevelOK: !most.less(c.levelMax)}
	for _, w := range c.windows {
		w.Margin = w.Bound - w.Peak
		r.Results = append(r.Results, w.Result)
	}
	return r
}

// Check checks a batch of admissions in any order. It sorts a copy of them.
func Check(cfg Config, as []Admission) (Report, error) {
	c, err := New(cfg)
	if err != nil {
		return Report{}, err
	}
	for _, a := range slices.SortedStableFunc(slices.Values(as), func(a, b Admission) int { return cmp.Compare(a.At, b.At) }) {
		if err := c.Add(a); err != nil {
			return Report{}, err
		}
	}
	return c.Report(), nil
}

func satAdd(a, b int64) int64 {
	if s := a + b; s >= a {
		return s
	}
	return math.MaxInt64
}
