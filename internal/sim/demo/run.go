package demo

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
)

// runScript runs the planned load against the cluster and collects the measurements.
func (c *cluster) runScript(ctx context.Context) (evidence, error) {
	g, err := c.prepare(ctx, c.plan, nil)
	if err != nil {
		return evidence{}, err
	}
	start := time.Now()
	w := newWatcher(&c.plan, c.statusClients(), c.origin, start)
	inner, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	loaded := make(chan struct{})
	wg.Go(func() { _ = rig.Every(inner, pollEvery, func() error { w.pollOnce(inner); return nil }) }) // until inner ends
	wg.Go(func() {
		defer close(loaded)
		_ = g.Run(inner) // fails only if the context ends
	})
	if err = c.runPhases(inner, w, start); err == nil {
		<-loaded
		err = ctx.Err()
	}
	cancel(err)
	wg.Wait()
	if err != nil {
		return evidence{}, err
	}
	return c.collect(ctx, g, w)
}

// prepare returns the load generator for a plan, and resets the origin's recorded arrivals.
func (c *cluster) prepare(ctx context.Context, p plan, windows []time.Duration) (*load.Generator, error) {
	g, err := load.New(load.Config{Seed: c.opt.Seed, Phases: p.loadPhases(), Streams: p.streams(c.proxies(), c.opt.Seed), Late: lateAfter, Bin: seriesBin})
	return g, cmp.Or(err, c.origin.Reset(ctx, origin.Config{Classes: p.classNames(), Windows: windows}))
}

// arrivals returns the origin's report, and the result of checking its arrivals against the plan's
// limit.
func (c *cluster) arrivals(ctx context.Context) (seen origin.Report, j origin.CheckResult, err error) {
	if seen, err = c.origin.Report(ctx); err == nil {
		j, err = c.origin.Check(ctx, origin.Expectation{Limit: c.plan.limit, Burst: c.plan.burst, Slots: int64(c.plan.extra()), Spread: seen.Transit.P999})
	}
	return seen, j, err
}

func (c *cluster) statusClients() []statusClient {
	var all []statusClient
	for i := range c.plan.nodes {
		all = append(all, c.nodes.Client(i))
	}
	return all
}

// runPhases enters each phase in turn, and displays progress until the phase ends.
func (c *cluster) runPhases(ctx context.Context, w *watcher, start time.Time) error {
	end, shown := time.Duration(0), start
	for phase, ph := range c.plan.phases {
		end += ph.length
		if err := c.enter(ctx, w, phase, start); err != nil {
			return err
		}
		if err := c.until(ctx, start.Add(end), func() {
			s := w.liveView(phase, end)
			if c.ui.Live() {
				width, _ := c.ui.Size()
				c.ui.Draw(frame(s, width))
			} else if time.Since(shown) >= 4*time.Second {
				shown = time.Now()
				c.ui.Say("%s", progress(s))
			}
		}); err != nil {
			return err
		}
	}
	return nil
}

// until calls show four times a second until end. It fails if a process crashes or ctx ends.
func (c *cluster) until(ctx context.Context, end time.Time, show func()) error {
	for time.Until(end) > 0 {
		if err := cmp.Or(rig.Sleep(ctx, min(250*time.Millisecond, time.Until(end))), c.crashed()); err != nil {
			return err
		}
		show()
	}
	return nil
}

// enter begins a phase. It kills or restarts the phase's node, if any, before it prints the phase's
// title.
func (c *cluster) enter(ctx context.Context, w *watcher, phase int, start time.Time) error {
	ph := c.plan.phases[phase]
	if i := ph.kill; i >= 0 {
		w.killedNode(i)
		c.nodes.Kill(i)
	}
	w.enter(phase)
	if err := cmp.Or(c.origin.Enter(ctx, ph.name), c.origin.Throttle(ctx, ph.throttleAbove)); err != nil {
		return err
	}
	if i := ph.start; i >= 0 {
		if err := c.nodes.Start(i); err != nil {
			return err
		}
		w.startedNode(i)
	}
	c.ui.Say("%5.1f s  %-6s %s", time.Since(start).Seconds(), ph.name, ph.title)
	return nil
}

// collect gathers the reports once the load is over.
func (c *cluster) collect(ctx context.Context, g *load.Generator, w *watcher) (evidence, error) {
	w.pollOnce(ctx) // picks up the last admissions
	e := evidence{seed: c.opt.Seed, load: g.Report()}
	var err error
	e.origin, e.checked, err = c.arrivals(ctx)
	e.watched, e.backAt, e.baseAt = w.summary()
	return e, err
}

// liveView returns the current view. end is the time from the run's start to the phase's end.
func (w *watcher) liveView(phase int, end time.Duration) liveView {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Since(w.start)
	s := liveView{
		limit: float64(w.plan.limit), title: w.plan.phases[phase].title, phase: phase + 1,
		phases: len(w.plan.phases), left: end - now, total: w.plan.length() - now,
	}
	var total api.ShareTotal
	for i, n := range w.nodes {
		b := rig.Budget(&n.status)
		ns := nodeView{name: w.plan.nodes[i].name, share: b.Share, admitted: n.rate()}
		for _, class := range b.Classes {
			ns.demand += class.Demand
		}
		switch {
		case n.starting:
			ns.state = "starting"
		case n.down:
			ns.state = "killed"
		case !n.up:
			ns.state = "no response"
		case !n.status.Ready:
			ns.state = "not ready: " + n.status.Reason
		}
		if n.up {
			total.Add(b)
		}
		s.nodes = append(s.nodes, ns)
	}
	s.shares, s.origin = total.Sum(), halfSeconds(w.arrivals)
	return s
}

// halfSeconds returns the origin's arrivals/s for each complete half second.
func halfSeconds(r origin.Report) []float64 {
	if r.Bin <= 0 {
		return nil
	}
	bins := int(r.Elapsed / r.Bin)
	per := max(1, int(500*time.Millisecond/r.Bin))
	var all []float64
	for b := 0; b+per <= bins; b += per {
		n := uint32(0)
		for _, series := range r.Series {
			for _, v := range series[min(b, len(series)):min(b+per, len(series))] {
				n += v
			}
		}
		all = append(all, float64(n)/(time.Duration(per)*r.Bin).Seconds())
	}
	return all
}

// progress formats the view as one line, for output that is not a terminal.
func progress(s liveView) string {
	demand := 0.0
	admitted := 0.0
	down := ""
	for _, n := range s.nodes {
		if n.state != "" {
			down += ", " + n.name + " " + n.state
			continue
		}
		demand += n.demand
		admitted += n.admitted
	}
	return fmt.Sprintf("%9s %6s: demand %s, admitted %s, origin %s of %s, shares %s%s", "",
		fmt.Sprintf("%d/%d", s.phase, s.phases), perSecond(demand), perSecond(admitted), perSecond(s.arriving()),
		perSecond(s.limit), perSecond(s.shares), down)
}
