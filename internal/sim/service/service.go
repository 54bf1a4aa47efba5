// Package service measures what visitors get from a simulated cluster, and what they get from one
// central limiter that has the whole budget and the same arrivals. That limiter is the standard: a
// cluster should serve whom it serves.
//
// The cluster runs the product's own core in package engine, which also checks the sum of the shares
// and the bound on admissions. The central limiter is that of package central.
package service

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/visitors"
)

const (
	// startup is the time in which new nodes obtain their bases and fill their buckets.
	startup = 5 * time.Second
	// lead is how long the streams run before the first visit.
	lead = 3 * time.Second
	// tail is the time after the last request in which waiting requests end.
	tail = 2 * time.Second
)

// Trial is a cluster and the traffic for its first budget.
type Trial struct {
	Setup   engine.Setup
	Span    time.Duration
	Groups  []Group
	Streams []Stream
	// Prepare may change a world before its nodes start, for example to inject faults. It may be nil.
	Prepare func(*engine.World)

	sizes epoch.Sizes         // in the nodes' files; nil for the engine's own
	burst time.Duration       // of the central limiter; 0 for that of Setup
	watch func(*engine.World) // like Prepare, but also for the central limiter's world
}

// Group is a set of visitors whose requests have the same class, cost and tenant.
type Group struct {
	engine.Request
	Visits []visitors.Visit
}

// Stream is a lasting flow of single requests at one node, such as a flood. They arrive at random.
type Stream struct {
	engine.Request
	Node int
	Rate float64 // requests per second
}

// Result is the outcome of a Trial.
type Result struct {
	Groups, Streams []visitors.Tally // a stream's requests count as pages of one request
	// Used is the fraction of the limit that was admitted during the span.
	Used float64
}

// limiter is what a trial sends its requests to.
type limiter interface {
	serve(node int, r engine.Request, done func(served bool, wait time.Duration))
	admitted() (units int64)
}

// Run runs the trial on its cluster.
func (t Trial) Run() (Result, error) {
	w := engine.New(t.Setup)
	if t.sizes != nil {
		for _, h := range w.Hosts {
			h.Configure = func(c *core.Config) { c.File.Sizes = t.sizes.Raised(c.File.Sizes) }
		}
	}
	if t.Prepare != nil {
		t.Prepare(w)
	}
	w.Start()
	r := t.send(w, cluster{w})
	w.CheckAdmissions()
	return r, w.Err()
}

// send runs the trial's traffic in the virtual time of w.
func (t Trial) send(w *engine.World, to limiter) Result {
	if t.watch != nil {
		t.watch(w)
	}
	w.Run(startup)
	r := Result{Groups: make([]visitors.Tally, len(t.Groups)), Streams: make([]visitors.Tally, len(t.Streams))}
	for i := range t.Streams {
		t.startStream(w, to, i, &r.Streams[i])
	}
	w.Run(lead)
	var last time.Duration
	for i, g := range t.Groups {
		for _, v := range g.Visits {
			load := r.Groups[i].Begin(v.Page)
			for _, offset := range v.Page {
				last = max(last, v.At+offset)
				w.At(w.Now+int64(v.At+offset), engine.Custom, func() { to.serve(v.Node, g.Request, load.End) })
			}
		}
	}
	before := to.admitted()
	w.Run(t.Span)
	r.Used = float64(to.admitted()-before) / t.Span.Seconds() / perSecond(t.Setup.Document().Budgets[0].Spec.Budget)
	w.Run(max(last-t.Span, 0) + tail)
	return r
}

func perSecond(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

type cluster struct{ world *engine.World }

func (c cluster) serve(node int, r engine.Request, done func(bool, time.Duration)) {
	c.world.Hosts[node].Serve(r, done)
}

func (c cluster) admitted() (sum int64) {
	for _, units := range c.world.Budgets[0].Admitted {
		sum += units
	}
	return sum
}

// startStream schedules the requests of stream i from now on, and counts those within the span.
func (t Trial) startStream(w *engine.World, to limiter, i int, tally *visitors.Tally) {
	s, r := t.Streams[i], sim.NewRand(t.Setup.Seed<<16+uint64(i))
	begin := w.Now + int64(lead)
	end := begin + int64(t.Span)
	var next func()
	next = func() {
		uniform := float64(r.Uint64()>>11+1) / (1 << 53)
		gap := time.Duration(-math.Log(uniform) / s.Rate * float64(time.Second)).Round(time.Microsecond)
		if at := w.Now + int64(gap); at < end {
			w.At(at, engine.Custom, func() {
				done := func(bool, time.Duration) {}
				if at >= begin {
					done = tally.Begin(visitors.Page{0}).End
				}
				to.serve(s.Node, s.Request, done)
				next()
			})
		}
	}
	if s.Rate > 0 {
		next()
	}
}
