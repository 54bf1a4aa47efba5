package scenarios

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

const adaptLimit = 1000

// settling is the time that the adaptive limit gets to converge after the origin's capacity
// changes. The figures in the manual apply from then on.
const settling = 20 * time.Second

var adaptSize = epoch.Size{Adapt: epoch.Adapt{MinPPM: adapt.DefaultMin}}

// adaptWorld is a cluster with an adaptive budget, and an origin that throttles requests beyond its
// capacity.
type adaptWorld struct {
	*world
	capacity   float64    // requests per second
	offered    [2]float64 // requests per second by class, spread over the running nodes
	retryAfter time.Duration
	unseen     func(*host) bool // selects hosts whose frontends do not observe responses; may be nil

	level           float64 // level of the origin's token bucket, which holds 250 ms of its capacity
	pendingArrivals [2]float64
	seen            adaptCounts
}

type adaptCounts struct {
	offered, admitted [2]float64
	served, throttled float64
}

// newAdaptWorld starts three nodes with an adaptive budget, and runs until they have adapted to an
// origin that accepts 40 % of the limit. amend may be nil.
func newAdaptWorld(t *testing.T, amend func(*epoch.Document)) *adaptWorld {
	w := idleAdaptWorld(t, amend, adaptSize)
	w.run(settling)
	w.follows("at first")
	return w
}

func idleAdaptWorld(t *testing.T, amend func(*epoch.Document), size epoch.Size) *adaptWorld {
	return seededAdaptWorld(t, 28, amend, size)
}

func seededAdaptWorld(t *testing.T, seed uint64, amend func(*epoch.Document), size epoch.Size) *adaptWorld {
	doc := func() *epoch.Document {
		d := testDocument(adaptLimit, 1, 1, 1)
		if amend != nil {
			amend(d)
		}
		return d
	}
	w := &adaptWorld{world: newWorld(t, seed, doc), capacity: 400, offered: [2]float64{300, 1000}}
	w.delay = 10 * time.Millisecond
	w.alter = func(c *core.Config) {
		d := doc()
		sized(size)(d)
		c.File = epoch.FileOf(d)
	}
	w.start()
	w.feed()
	return w
}

func (w *adaptWorld) feed() {
	const span = 10 * time.Millisecond
	w.level = min(w.level+w.capacity*span.Seconds(), w.capacity/4)
	up := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !h.Up || h.Core.Position() < 0 })
	for k := range w.offered {
		for w.pendingArrivals[k] += w.offered[k] * span.Seconds(); w.pendingArrivals[k] >= 1 && len(up) > 0; w.pendingArrivals[k]-- {
			w.request(up[w.rng.IntN(len(up))], k)
		}
	}
	w.after(span, w.feed)
}

func (w *adaptWorld) request(h *host, class int) {
	l := h.Budget("origin").Limiter
	w.seen.offered[class]++
	if !l.Decide(h.Reading(), class, 1).OK {
		return
	}
	w.seen.admitted[class]++
	out := w.answer()
	if w.unseen == nil || !w.unseen(h) {
		out.Class = class
		l.Origin().Follow(1)
		l.Origin().Begin().End(out)
	}
}

func (w *adaptWorld) answer() adapt.Outcome {
	if w.level < 1 {
		w.seen.throttled++
		return adapt.Outcome{Verdict: adapt.Throttled, Latency: time.Millisecond, Signals: adapt.Signals{RetryAfter: w.retryAfter}}
	}
	w.level--
	w.seen.served++
	return adapt.Outcome{Verdict: adapt.Served, Latency: 20 * time.Millisecond}
}

// count runs the world for d, and returns the request counts of that time.
func (w *adaptWorld) count(d time.Duration) adaptCounts {
	w.seen = adaptCounts{}
	w.run(d)
	return w.seen
}

// follows checks that the adaptive limit tracks the origin's capacity: the origin is well utilized
// but not overloaded, and the first class is served. The bounds are loose, because package adapt
// tests the precision. For comparison, a fixed limit would have 60 % of its requests throttled.
func (w *adaptWorld) follows(when string) {
	w.t.Helper()
	const span = 5 * time.Second
	c := w.count(span)
	used, throttled, first := c.served/w.capacity/span.Seconds(), c.throttled/(c.served+c.throttled), c.admitted[0]/c.offered[0]
	if used < 0.9 || throttled > 0.1 || first < 0.99 {
		w.t.Fatalf("%s: %.3f of the origin is used, %.3f is throttled, and %.3f of the first class is admitted", when, used, throttled, first)
	}
}

// staysUnder fails the test if the sum of the nodes' shares ever exceeds rate. The returned
// function ends the check.
func (w *adaptWorld) staysUnder(rate allocator.Rate) (end func()) {
	w.during = func() {
		if sum := w.sums["origin"]; sum > rate*allocator.Unit {
			w.t.Fatalf("at %v the nodes enforce %d/s", time.Duration(w.Now), sum/allocator.Unit)
		}
	}
	return func() { w.during = nil }
}

func (h *host) adapted() adapt.State {
	state, _ := h.Core.Adapting().State(h.Budget("origin"))
	return state
}

// refusal drains the second class's bucket, and returns the cause and the Retry-After of the next
// refusal.
func (h *host) refusal() (enforce.Cause, time.Duration) {
	l := h.Budget("origin").Limiter
	for l.Decide(h.Reading(), 1, 1).OK {
	}
	causes := l.RefusedSince(h.Reading()-int64(time.Second), 1)
	return causes[len(causes)-1], (&enforce.Ticket{Limiter: l, Request: enforce.Request{Class: 1, Cost: 1}}).RetryAfter(h.Reading())
}
