package demo

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/report"
)

// Result contains the demo's measurements and verdict.
type Result struct {
	Limit        int64         `json:"limit"` // requests/s
	BurstSeconds float64       `json:"burst_seconds"`
	Extra        int           `json:"extra"` // extra requests that the bound allows in any window, one per token bucket
	Spread       time.Duration `json:"spread_ns"`
	Seed         uint64        `json:"seed"`
	Nodes        []NodeResult  `json:"nodes"`
	Phases       []PhaseResult `json:"phases"`
	Pages        PageCounts    `json:"pages"`
	Offered      uint64        `json:"offered"`
	Admitted     uint64        `json:"admitted"` // got a 2xx response
	Arrived      uint64        `json:"arrived"`  // at the origin
	Late         uint64        `json:"late"`     // sent more than 100 ms after due
	Overflow     uint64        `json:"overflow"` // never sent
	// BackAfter is the time from the killed node's restart until it was ready, and BaseAfter the
	// time until it regained its base share. Each is 0 if not observed.
	BackAfter time.Duration `json:"back_after_ns"`
	BaseAfter time.Duration `json:"base_after_ns"`
	// Level is the peak level of a leaky bucket that the origin's arrivals fill and the limit
	// drains. It is the strictest test, since it covers windows of every length. LevelMax is the
	// highest level that the rate bound allows: the burst, the spread in transit time, and one
	// request per token bucket.
	Level    int64    `json:"level"`
	LevelMax int64    `json:"level_max"`
	Broken   []string `json:"broken"` // where the bound was broken
	Void     []string `json:"void"`   // reasons why the run is inconclusive
	Verdict  string   `json:"verdict"`
}

// OK reports whether the run passed and should exit with status 0.
func (r *Result) OK() bool {
	return len(r.Broken) == 0 && len(r.Void) == 0 && len(r.Phases) > 0 && !r.Pages.tooFew()
}

// NodeResult is one node of the cluster.
type NodeResult struct {
	Name   string  `json:"name"`
	Weight int64   `json:"weight"`
	Base   float64 `json:"base"` // requests/s
}

// PhaseResult is one phase.
type PhaseResult struct {
	Name    string         `json:"name"`
	Title   string         `json:"title"`
	Seconds float64        `json:"seconds"`
	Classes []ClassResult  `json:"classes"`
	Pages   PageCounts     `json:"pages"` // that began in the phase
	Windows []WindowResult `json:"windows"`
	Slower  uint64         `json:"slower"` // arrivals whose transit time exceeded Result.Spread
	Transit load.Latency   `json:"transit"`
	// Throttling is nil unless the origin throttled in this phase. The origin's 429 responses are
	// included in ClassResult.Refused.
	Throttling *Throttling `json:"throttling,omitempty"`
	Polled
}

// Polled summarizes the status polls of the nodes during one phase.
type Polled struct {
	// SharesSteady is the largest sum of enforced shares that lasted three polls, and SharesPeak
	// the largest in a single poll, in requests/s. Nodes are sampled at slightly different times,
	// so while capacity moves, one poll may exceed the limit even though the true sum does not.
	SharesSteady float64 `json:"shares_steady"`
	SharesPeak   float64 `json:"shares_peak"`
	SharesLast   float64 `json:"shares_last"` // in the last complete poll
	Polls        int     `json:"polls"`
	PollsFull    int     `json:"polls_complete"`
	// Counters is the interval between two polls in which the nodes' admission counters came
	// closest to the bound.
	Counters WindowResult `json:"counters"`
	// FirstHalf holds the origin's counts for the first half of the phase. It is zero unless the
	// origin throttled.
	FirstHalf FirstHalf `json:"first_half,omitzero"`
}

// ClassResult is one class in one phase, in requests and percent of offered.
type ClassResult struct {
	Name     string            `json:"name"`
	Offered  uint64            `json:"offered"`
	Admitted uint64            `json:"admitted"`
	Refused  uint64            `json:"refused"`
	Lost     uint64            `json:"lost"` // failed or never sent
	Errors   map[string]uint64 `json:"errors,omitempty"`
	Served   float64           `json:"served_percent"`
	Static   float64           `json:"static_percent"`
	Ideal    float64           `json:"ideal_percent"`   // of the central limiter
	P99      time.Duration     `json:"admitted_p99_ns"` // the highest p99 latency of any node
}

// WindowResult describes the time window of one length that had the most arrivals.
type WindowResult struct {
	Window time.Duration `json:"window_ns"`
	Peak   int           `json:"peak"`   // all arrivals
	Prompt int           `json:"prompt"` // arrivals whose transit time was at most Result.Spread
	Bound  int           `json:"bound"`
}

// used returns the window's arrivals, excluding the slow ones, as a fraction of its bound.
func (w WindowResult) used() float64 {
	if w.Bound == 0 {
		return 0
	}
	return float64(w.Prompt) / float64(w.Bound)
}

// evidence holds the reports of the load generator, the origin and the nodes.
type evidence struct {
	seed           uint64
	load           load.Report
	origin         origin.Report
	checked        origin.CheckResult
	watched        []Polled
	backAt, baseAt time.Duration // since the start of the run
}

// conclude builds the result of a run from the collected reports, including the verdict.
func conclude(p *plan, e evidence) Result {
	r := Result{
		Limit: p.limit, BurstSeconds: p.burst.Seconds(), Extra: p.extra(), Spread: e.checked.Expectation.Spread, Seed: e.seed,
	}
	for i, n := range p.nodes {
		base := 0.0
		for k := range p.classes {
			base += p.base(k, i)
		}
		r.Nodes = append(r.Nodes, NodeResult{n.name, n.weight, base})
	}
	refs := replay(p, &e.load)
	r.Pages = countPages(p, &e, &refs, 0, p.length())
	var begin time.Duration
	for i, ph := range p.phases {
		pr := PhaseResult{Name: ph.name, Title: ph.title, Seconds: ph.length.Seconds(), Pages: countPages(p, &e, &refs, begin, begin+ph.length)}
		static, ideal := admittedByClass(p, &refs.static, i), admittedByClass(p, &refs.central, i)
		if ph.throttleAbove > 0 {
			throttleReferences(static, ideal, float64(ph.throttleAbove)*pr.Seconds)
		}
		for k := range p.classes {
			pr.Classes = append(pr.Classes, classResult(p, e.load, i, k, static[k], ideal[k]))
		}
		addObserved(&pr, p, e, i)
		r.Phases = append(r.Phases, pr)
		if ph.start >= 0 {
			r.BackAfter, r.BaseAfter = max(0, e.backAt-begin), max(0, e.baseAt-begin)
		}
		begin += ph.length
	}
	all := e.load.Total()
	r.Offered = all.Offered
	r.Admitted = all.Admitted
	r.Late = all.Late
	r.Overflow = all.Overflow
	r.Arrived = e.origin.Arrived()
	checkResult(&r, p, e)
	return r
}

func admittedByClass(p *plan, l *load.Report, phase int) (admitted []float64) {
	for k := range p.classes {
		admitted = append(admitted, float64(l.Sum(k*len(p.nodes), (k+1)*len(p.nodes), phase).Admitted))
	}
	return admitted
}

func classResult(p *plan, l load.Report, phase, k int, static, ideal float64) ClassResult {
	sum := l.Sum(k*len(p.nodes), (k+1)*len(p.nodes), phase)
	return ClassResult{
		Name: p.classes[k].name, Offered: sum.Offered, Admitted: sum.Admitted, Refused: sum.Refused,
		Lost: sum.Failed(), Errors: sum.Errors, P99: sum.AdmittedLatency.P99,
		Served: percent(float64(sum.Admitted), sum.Offered), Static: percent(static, sum.Offered), Ideal: percent(ideal, sum.Offered),
	}
}

// percent returns part as a percentage of offered, capped at 100 to absorb rounding errors.
func percent(part float64, offered uint64) float64 {
	if offered == 0 {
		return 100
	}
	return min(100, 100*part/float64(offered))
}

// addObserved adds the origin's and the nodes' measurements for phase i. The origin's index is
// i+1, because its phase 0 is the time before the first phase.
func addObserved(pr *PhaseResult, p *plan, e evidence, i int) {
	if at := i + 1; at < len(e.origin.Phases) && at < len(e.checked.Peaks) {
		o := e.origin.Phases[at]
		pr.Transit, pr.Slower = o.Transit, e.checked.Slower[at]
		pr.Windows = p.windows(e.origin, e.checked, at, p.limit)
		if throttleAbove := p.phases[i].throttleAbove; throttleAbove > 0 {
			pr.Throttling = &Throttling{ThrottleAbove: throttleAbove, Arrived: arrivedIn(o), Throttled: o.Throttled}
		}
	}
	if i < len(e.watched) {
		pr.Polled = e.watched[i]
	}
}

// windows returns, for each window length, the window with the most arrivals among those that ended
// in the given phase of the origin. Each comes with its bound at the given limit.
func (p plan) windows(seen origin.Report, j origin.CheckResult, phase int, limit int64) (all []WindowResult) {
	p.limit = limit
	for w, length := range seen.Windows {
		if phase < len(seen.Phases) && phase < len(j.Peaks) {
			all = append(all, WindowResult{length, seen.Phases[phase].Peaks[w], j.Peaks[phase][w], p.bound(length, j.Expectation.Spread)})
		}
	}
	return all
}

// checkResult fills in r.Broken, r.Void and r.Verdict.
func checkResult(r *Result, p *plan, e evidence) {
	for _, ph := range r.Phases {
		for _, w := range ph.Windows {
			if w.Prompt > w.Bound {
				r.Broken = append(r.Broken, fmt.Sprintf("%s: %s requests reached the origin within %s, the bound is %s",
					ph.Name, comma(w.Prompt), w.Window, comma(w.Bound)))
			}
		}
		if c := ph.Counters; c.Peak > c.Bound {
			r.Broken = append(r.Broken, fmt.Sprintf("%s: the nodes counted %s admissions within %s, the bound is %s",
				ph.Name, comma(c.Peak), c.Window.Round(time.Millisecond), comma(c.Bound)))
		}
	}
	r.Level, r.LevelMax = e.checked.Bound.Level, e.checked.Bound.LevelMax
	if !e.checked.Bound.OK() && len(r.Broken) == 0 {
		r.Broken = append(r.Broken, fmt.Sprintf("%s requests above limit * window in some window, %s are allowed",
			comma(int(r.Level)), comma(int(r.LevelMax))))
	}
	r.Void = voidReasons(r, p, e)
	r.Verdict = verdict(r)
}

func verdict(r *Result) string {
	switch {
	case len(r.Broken) > 0:
		return fmt.Sprintf("budget BROKEN: %s%s", r.Broken[0], more(len(r.Broken)-1))
	case len(r.Void) > 0:
		return fmt.Sprintf("no verdict: %s%s", r.Void[0], more(len(r.Void)-1))
	}
	fullest, in := r.fullest()
	return fmt.Sprintf("budget kept: %s/s over %d nodes; the fullest window (%s, %s) had %s of %s allowed requests\n%s",
		comma(int(r.Limit)), len(r.Nodes), fullest.Window, in, comma(fullest.Prompt), comma(fullest.Bound), r.Pages.verdict())
}

// classSum adds up results of classes, in requests.
type classSum struct {
	offered, admitted, lost uint64
	ideal                   float64
	errors                  map[string]uint64
}

func (s *classSum) add(classes ...ClassResult) {
	if s.errors == nil {
		s.errors = map[string]uint64{}
	}
	for _, c := range classes {
		s.offered += c.Offered
		s.admitted += c.Admitted
		s.lost += c.Lost
		s.ideal += c.Ideal / 100 * float64(c.Offered)
		for kind, n := range c.Errors {
			s.errors[kind] += n
		}
	}
}

// fullest is the window at the origin that came nearest to its bound.
func (r *Result) fullest() (w WindowResult, phase string) {
	best := -1.0
	for _, ph := range r.Phases {
		for _, c := range ph.Windows {
			if f := c.used(); f > best {
				best = f
				w = c
				phase = ph.Name
			}
		}
	}
	return w, phase
}

func more(n int) string {
	if n <= 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n)
}

func comma(n int) string { return report.Count(float64(n)) }

// kinds lists errors as "3 timeout, 1 status 5xx", by name.
func kinds(errs map[string]uint64) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(errs)) {
		all = append(all, fmt.Sprintf("%d %s", errs[k], k))
	}
	return strings.Join(all, ", ")
}
