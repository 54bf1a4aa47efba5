// Package service measures what visitors get from a simulated cluster, and what they get from one
// node that has the whole budget and the same arrivals. That node is the standard: a cluster should
// serve whom it serves.
//
// Both runs use the product's own core in package engine, which also checks the sum of the shares
// and the bound on admissions.
package service

import (
	"math"
	"time"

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

	prepareBoth func(*engine.World) // like Prepare, but also for the central node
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

// Run runs the trial on its cluster.
func (t Trial) Run() (Result, error) { return t.run(t.Setup, func(node int) int { return node }) }

// RunCentral runs the trial on one node that has the whole budget.
func (t Trial) RunCentral() (Result, error) {
	s, doc := t.Setup, t.Setup.Document()
	s.Nodes = 1
	s.Weights = []int64{1}
	s.Disk = []bool{true}
	s.Delay = [][]int64{{0}}
	s.Amend = func(d *epoch.Document) {
		*d = *doc
		d.Nodes = []epoch.Node{{Name: doc.Nodes[0].Name, Weight: 1}}
		d.Budgets = append([]epoch.Budget(nil), doc.Budgets...)
		for i := range d.Budgets {
			spec := &d.Budgets[i].Spec
			spec.Weights = []int64{1}
			spec.Floors = nil
			spec.Caps = nil
		}
	}
	t.Prepare = nil
	return t.run(s, func(int) int { return 0 })
}

func (t Trial) run(s engine.Setup, nodeOf func(int) int) (Result, error) {
	w := engine.New(s)
	if t.prepareBoth != nil {
		t.prepareBoth(w)
	}
	if t.Prepare != nil {
		t.Prepare(w)
	}
	w.Start()
	w.Run(startup)
	r := Result{Groups: make([]visitors.Tally, len(t.Groups)), Streams: make([]visitors.Tally, len(t.Streams))}
	for i, stream := range t.Streams {
		stream.Node = nodeOf(stream.Node)
		stream.send(w, sim.NewRand(s.Seed<<16+uint64(i)), w.Now+int64(lead), w.Now+int64(lead+t.Span), &r.Streams[i])
	}
	w.Run(lead)
	var last time.Duration
	for i, g := range t.Groups {
		for _, v := range g.Visits {
			v.Node = nodeOf(v.Node)
			last = max(last, v.At+v.Page[len(v.Page)-1])
			w.Visit(v, g.Request, &r.Groups[i])
		}
	}
	before := admitted(w)
	w.Run(t.Span)
	r.Used = float64(admitted(w)-before) / t.Span.Seconds() / (float64(w.Budgets[0].Limit) / 1e6)
	w.Run(max(last-t.Span, 0) + tail)
	w.CheckAdmissions()
	return r, w.Err()
}

func admitted(w *engine.World) (sum int64) {
	for _, units := range w.Budgets[0].Admitted {
		sum += units
	}
	return sum
}

// send schedules the stream's requests until the time end, and counts those from the time begin on.
func (s Stream) send(w *engine.World, r sim.Rand, begin, end int64, tally *visitors.Tally) {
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
				w.Hosts[s.Node].Serve(s.Request, done)
				next()
			})
		}
	}
	if s.Rate > 0 {
		next()
	}
}
