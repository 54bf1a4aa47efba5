package demo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// step is one configuration or membership change applied to the running cluster.
type step struct {
	name, title string
	length      time.Duration
	nodes       []int // nodes that get load, by index in the plan
	submitTo    int   // index of the node to which the change is submitted
	edit        *rig.Edit
	start       []int // nodes to start first
	kill        []int // nodes to kill -9 first
	limit       int64 // the limit after the step, requests/s
}

// Thresholds for checking the changes.
const (
	// minServedFraction is the lowest acceptable rate at the origin in any half second of a change,
	// as a fraction of the smaller of the old and new limits. A lower rate counts as an
	// interruption of service. The value allows for the killed node's base share, a seventh of the
	// limit, which is unavailable until the node is removed with subak forget.
	minServedFraction = 0.7
	// overlap is the time after a limit change during which a measured window may still include
	// requests admitted under the old limit.
	overlap = 1100 * time.Millisecond
)

var changeWindows = []time.Duration{100 * time.Millisecond, time.Second}

// changesPlan returns the cluster for [RunChanges]: the demo's five nodes, and a sixth that joins
// later.
func changesPlan(limit int64, scale float64) plan {
	p := script(limit, scale)
	p.phases, p.pages = nil, false
	p.burst = 500 * time.Millisecond // shorter than the default, which makes the bound a stricter test
	p.first = len(p.nodes)
	p.nodes = append(p.nodes, nodePlan{"jnb", 40, "127.0.0.6"})
	return p
}

func (p *plan) changesScript(scale float64) []step {
	limit, half := p.limit, p.limit/2
	seconds := func(s float64) time.Duration { return time.Duration(s * scale * float64(time.Second)).Round(seriesBin) }
	five := []int{0, 1, 2, 3, 4}
	six := []int{0, 1, 2, 3, 4, 5}
	joined := []int{0, 1, 2, 4, 5}
	rest := []int{0, 1, 2, 5}
	split := func(first int64) []int64 { return []int64{10_000 * first, 1_000_000 - 10_000*first} }
	return []step{
		{name: "steady", title: "nothing changes", length: seconds(4), nodes: five, limit: limit},
		{name: "cut", title: "budget cut by half, at fra", length: seconds(5), nodes: five, submitTo: 1, edit: &rig.Edit{Limit: half}, limit: half},
		{name: "restore", title: "budget restored, at iad", length: seconds(5), nodes: five, submitTo: 2, edit: &rig.Edit{Limit: limit, Revert: true}, limit: limit},
		{name: "re-split", title: "classes 60/40 to 30/70, at ams", length: seconds(5), nodes: five, edit: &rig.Edit{Reserve: split(30)}, limit: limit},
		{name: "join", title: "jnb starts and is added", length: seconds(7), nodes: five, edit: &rig.Edit{Roster: six}, start: []int{5}, limit: limit},
		{name: "remove", title: "gru is removed, at jnb", length: seconds(5), nodes: joined, submitTo: 5, edit: &rig.Edit{Roster: joined}, limit: limit},
		{name: "forget", title: "kill -9 of sin; it is forgotten", length: seconds(9), nodes: joined, submitTo: 2, edit: &rig.Edit{Forget: []int{4}}, kill: []int{4}, limit: limit},
		{name: "rest", title: "nothing changes", length: seconds(4), nodes: rest, limit: limit},
	}
}

// StepResult holds the measurements of one change.
type StepResult struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	Epoch string `json:"epoch,omitempty"`
	// InForce is the time from the request until the change is reported in force at every node, or
	// 0 if the step changes nothing.
	InForce time.Duration `json:"in_force_ns"`
	// UnderWay and Settled are the windows with the most arrivals before and after the change is in
	// force. UnderWay is checked against the larger of the old and new limits.
	UnderWay []WindowResult `json:"under_way"`
	Settled  []WindowResult `json:"settled"`
	// Least is the lowest rate at the origin in any half second, in requests/s.
	Least  float64 `json:"least"`
	Floor  float64 `json:"floor"`  // the minimum allowed for Least
	Errors uint64  `json:"errors"` // requests to live nodes that got no response
	Late   uint64  `json:"late"`   // requests sent more than 100 ms after they were due
}

// ChangesResult is the outcome of [RunChanges].
type ChangesResult struct {
	Limit   int64         `json:"limit"`
	Seed    uint64        `json:"seed"`
	Spread  time.Duration `json:"spread_ns"`
	Steps   []StepResult  `json:"steps"`
	Broken  []string      `json:"broken"`
	Void    []string      `json:"void"`
	Verdict string        `json:"verdict"`
}

// RunChanges starts the demo's cluster and changes its limit, classes and roster under load. It
// checks that the origin's arrivals respect the limit in force and that service continues.
func RunChanges(ctx context.Context, opt Options) (ChangesResult, error) {
	if err := opt.validate(); err != nil {
		return ChangesResult{}, err
	}
	ui := report.NewScreen(opt.progress(), true)
	defer ui.End()
	var r ChangesResult
	c, err := runSized(ctx, opt, ui, changesPlan, func(c *cluster) (void []string, err error) {
		r, err = c.changes(ctx)
		return r.Void, err
	})
	if err != nil {
		return r, err
	}
	defer c.close()
	return r, opt.print(r, changesTable(&r), r.Verdict)
}

// changes applies the steps under load and checks the results.
func (c *cluster) changes(ctx context.Context) (ChangesResult, error) {
	steps := c.plan.changesScript(c.opt.Scale)
	r := ChangesResult{Limit: c.plan.limit, Seed: c.opt.Seed}
	g, err := c.prepare(ctx, c.plan.withStepPhases(steps), changeWindows)
	if err != nil {
		return r, err
	}
	start := time.Now()
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { _ = g.Run(inner) }) // fails only if the context ends
	var end time.Duration
	for i := range steps {
		began := time.Now()
		end += steps[i].length
		s, err := c.step(inner, &steps[i], began, start.Add(end))
		if err != nil {
			cancel()
			wg.Wait()
			return r, err
		}
		r.Steps = append(r.Steps, s)
	}
	wg.Wait()
	return r, c.checkChanges(ctx, &r, steps, g.Report())
}

// withStepPhases returns p with a load phase for each step. Each phase offers twice the limit: 60 %
// of the limit split by weight over the step's nodes, and the rest as a flood at ams.
func (p plan) withStepPhases(steps []step) plan {
	for _, s := range steps {
		ph := phasePlan{name: s.name, length: s.length, rates: newCells(len(p.classes), len(p.nodes))}
		weights := 0.0
		for _, i := range s.nodes {
			weights += float64(p.nodes[i].weight)
		}
		for _, i := range s.nodes {
			part := float64(p.limit) * float64(p.nodes[i].weight) / weights
			ph.rates[confirmed][i], ph.rates[uncleared][i] = 0.3*part, 0.3*part
		}
		ph.rates[uncleared][floodAt] += 1.4 * float64(p.limit)
		p.phases = append(p.phases, ph)
	}
	return p
}

// step applies one change and waits until the step's end time.
func (c *cluster) step(ctx context.Context, s *step, began time.Time, end time.Time) (StepResult, error) {
	r := StepResult{Name: s.name, Title: s.title}
	for _, i := range s.kill {
		c.nodes.Kill(i)
	}
	if err := c.origin.Enter(ctx, s.name); err != nil {
		return r, err
	}
	for _, i := range s.start {
		if err := c.nodes.Start(i); err != nil {
			return r, err
		}
		if err := c.nodes.AwaitSeenAlive(ctx, i, s.submitTo); err != nil {
			return r, fmt.Errorf("demo: %w", err)
		}
	}
	c.ui.Say("%-9s %s", s.name, s.title)
	if s.edit != nil {
		change, err := c.applyStep(ctx, s, end)
		if err != nil {
			return r, fmt.Errorf("demo: %s: %w\n%s", s.name, err, c.nodes.LastLines(8))
		}
		for _, line := range change.Plan {
			c.ui.Say("            %s", line)
		}
		r.Epoch, r.InForce = change.Epoch, time.Since(began)
		c.ui.Say("            in force at every node after %s", short(r.InForce))
	}
	if err := rig.Sleep(ctx, min(overlap, time.Until(end))); err != nil {
		return r, err
	}
	if err := c.origin.Enter(ctx, s.name+", settled"); err != nil {
		return r, err
	}
	return r, c.until(ctx, end)
}

// applyStep submits a change and waits until it is in force. end is the deadline.
func (c *cluster) applyStep(ctx context.Context, s *step, end time.Time) (api.Change, error) {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	made, err := c.nodes.Apply(ctx, s.submitTo, *s.edit)
	if err == nil {
		_, err = c.nodes.AwaitChange(ctx, s.submitTo, made.Epoch)
	}
	return made, err
}

// checkChanges fills in the measurements and the verdict.
func (c *cluster) checkChanges(ctx context.Context, r *ChangesResult, steps []step, l load.Report) error {
	seen, j, err := c.arrivals(ctx)
	if err != nil {
		return err
	}
	r.Spread = seen.Transit.P999
	before := c.plan.limit
	var at time.Duration
	for i := range steps {
		s := &r.Steps[i]
		higher, lower := max(before, steps[i].limit), min(before, steps[i].limit)
		s.UnderWay = c.plan.windows(seen, j, 2*i+1, higher)
		s.Settled = c.plan.windows(seen, j, 2*i+2, steps[i].limit)
		s.Floor = minServedFraction * float64(lower)
		s.Least = minHalfSecondRate(seen, at, at+steps[i].length)
		for k := range l.Streams {
			if !slices.Contains(steps[i].kill, k%len(c.plan.nodes)) {
				cell := l.Streams[k].Cells[i]
				s.Errors += cell.Failed()
				s.Late += cell.Late
			}
		}
		before, at = steps[i].limit, at+steps[i].length
	}
	if lost := seen.Dropped + seen.Evicted; lost > 0 {
		r.Void = append(r.Void, fmt.Sprintf("the origin could not keep %d of its arrivals, so its windows are too low", lost))
	}
	r.check(l)
	return nil
}

// minHalfSecondRate returns the origin's lowest arrival rate in any half second between from and
// to, in requests/s.
func minHalfSecondRate(r origin.Report, from, to time.Duration) float64 {
	halves := halfSeconds(r)
	const half = 500 * time.Millisecond
	least := -1.0
	for i := int((from + half - 1) / half); i < len(halves) && time.Duration(i+1)*half <= to; i++ {
		if least < 0 || halves[i] < least {
			least = halves[i]
		}
	}
	return max(least, 0)
}

// check fills in Broken, Void and Verdict.
func (r *ChangesResult) check(l load.Report) {
	all := l.Total()
	r.Void = append(r.Void, tooBusy(all.Late+all.Overflow, all.Offered, r.Spread)...)
	fullest := 0.0
	for _, s := range r.Steps {
		if len(s.UnderWay) != len(changeWindows) || len(s.Settled) != len(changeWindows) {
			r.Broken = append(r.Broken, s.Name+": the origin did not watch all of it, so the bound is not checked")
		}
		for i, w := range append(slices.Clone(s.UnderWay), s.Settled...) {
			part := "under way"
			if i >= len(s.UnderWay) {
				part = "in force"
			}
			fullest = max(fullest, w.used())
			if w.Prompt > w.Bound {
				r.Broken = append(r.Broken, fmt.Sprintf("%s, %s: %s requests reached the origin within %s, the bound is %s", s.Name, part, comma(w.Prompt), w.Window, comma(w.Bound)))
			}
		}
		// The load generator fell behind, which explains the low rate, so the nodes are not at
		// fault.
		if s.Least < s.Floor && s.Late > 0 {
			r.Void = append(r.Void, fmt.Sprintf("%s: service fell to %s while the generator was late: this machine is too busy", s.Name, perSecond(s.Least)))
		} else if s.Least < s.Floor {
			r.Broken = append(r.Broken, fmt.Sprintf("%s: service fell to %s, at least %s was expected", s.Name, perSecond(s.Least), perSecond(s.Floor)))
		}
		if s.Errors > 0 {
			r.Broken = append(r.Broken, fmt.Sprintf("%s: %d requests to live nodes got no response", s.Name, s.Errors))
		}
	}
	switch {
	case len(r.Void) > 0: // an inconclusive run is reported first, because an overloaded machine also fails the other checks
		r.Verdict = "no verdict: " + r.Void[0] + more(len(r.Void)+len(r.Broken)-1)
	case len(r.Broken) > 0:
		r.Verdict = "BROKEN: " + r.Broken[0] + more(len(r.Broken)-1)
	default:
		r.Verdict = fmt.Sprintf("changes kept: %d changes under load; the fullest window reached %.1f %% of its bound, service was never below %.0f %% of the limit, no request was lost",
			r.changes(), 100*fullest, 100*r.minServed())
	}
}

// OK reports whether the run passed and should exit with status 0.
func (r *ChangesResult) OK() bool { return len(r.Broken) == 0 && len(r.Void) == 0 && len(r.Steps) > 0 }

func (r *ChangesResult) changes() (n int) {
	for _, s := range r.Steps {
		if s.Epoch != "" {
			n++
		}
	}
	return n
}

func (r *ChangesResult) minServed() float64 {
	least := 1.0
	for _, s := range r.Steps {
		least = min(least, minServedFraction*s.Least/s.Floor)
	}
	return least
}

func changesTable(r *ChangesResult) string {
	t := report.Table{{"step", "", "took", "peak during", "peak after", "least", "lost"}}
	for _, s := range r.Steps {
		took := "-"
		if s.InForce > 0 {
			took = short(s.InForce)
		}
		t.Add(s.Name, s.Title, took, lastWindow(s.UnderWay), lastWindow(s.Settled), perSecond(s.Least), count(s.Errors))
	}
	return fmt.Sprintf(`
%s
at     the node that was asked for the change
took   the time until the change was in force at every node
peak   the most requests at the origin in any second / the bound
bound  limit * (1s + burst + %s spread) + 12; during a change, the larger limit counts
least  the lowest rate at the origin in any half second
lost   requests to running nodes that got no response
%s`, t.Text("", 1), short(r.Spread), problems(r.Broken, r.Void))
}

func lastWindow(all []WindowResult) string {
	if len(all) == 0 {
		return "-"
	}
	return all[len(all)-1].peakOverBound()
}

// prepare returns the load generator for a plan, and resets the origin's recorded arrivals.
func (c *cluster) prepare(ctx context.Context, p plan, windows []time.Duration) (*load.Generator, error) {
	g, err := load.New(load.Config{Seed: c.opt.Seed, Phases: p.loadPhases(), Streams: p.streams(c.proxies(), c.opt.Seed), Late: lateAfter, Bin: seriesBin})
	return g, cmp.Or(err, c.origin.Reset(ctx, origin.Config{Classes: p.classNames(), Windows: windows}))
}

// until waits for the time end. It fails if a process crashes or ctx ends.
func (c *cluster) until(ctx context.Context, end time.Time) error {
	for time.Until(end) > 0 {
		if err := cmp.Or(rig.Sleep(ctx, min(250*time.Millisecond, time.Until(end))), c.crashed()); err != nil {
			return err
		}
	}
	return nil
}
