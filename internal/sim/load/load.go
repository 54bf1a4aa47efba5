// Package load is an open-loop HTTP load generator, used by the demo and the testbed.
//
// Model: a seed determines every arrival of a run in advance ([Stream.Rates] gives requests/s in
// each phase). A bounded pool of connections sends each request at its intended time, whether or
// not earlier requests have completed. Latency is measured from the intended time, so a slow server
// cannot hide its delay by slowing the generator down (no coordinated omission). Arrivals that the
// pool cannot accept are counted as overflow.
//
// Invariant, for every stream and phase once [Generator.Run] has returned:
//
//	Offered = Admitted + Refused + Away + Overflow + sum of Errors
//
// Away counts arrivals whose target is known to be down (see [Generator.Away]). They are not sent
// and are not errors, since real clients would have gone elsewhere.
//
// An arrival belongs to the phase of its intended time, regardless of when its response arrives.
// Memory is bounded by streams x phases, the length of the run and the number of visits.
//
// A stream can send the pages of visitors instead of single requests ([Stream.Visits]), and
// [Report.Pages] counts those that arrived whole. [Report.Replay] gives the same arrivals to a
// reference limiter. [Download] reads a large response.
//
// Times are time.Duration, and rates are requests/s. Only Run starts goroutines, and all have ended
// when it returns. Report may be called at any time from any goroutine.
package load

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// Phase is one part of a run.
type Phase struct {
	Name   string
	Length time.Duration // above 0
}

// Stream is one kind of request to one target.
type Stream struct {
	Name string
	// URL is requested with GET, and must use plain http. Its path selects the class.
	URL string
	// Header is added to every request.
	Header http.Header
	// Clients is the number of distinct clients that the requests come from, up to 2^24. Each
	// request carries a random client's address in X-Forwarded-For, as if it came through a proxy.
	// With 0 the header is omitted, so all requests come from one client.
	Clients uint32
	// Draw, if set, chooses each request's client. By default clients are chosen uniformly.
	Draw func(*rand.Rand) uint32
	// OnResponse, if set, is called for every response. Calls may be concurrent.
	OnResponse func(client uint32, status int)
	Arrivals   Arrivals
	// Rates is the offered rate in requests/s for each phase or, if Every is set, for each interval
	// of length Every. No requests are offered after the last entry of Rates.
	Rates []float64
	Every time.Duration
	// Visits are page loads, which the stream sends instead of Rates; see [VisitsAt]. Each request
	// of a page is sent at its offset, and all come from one client. A visit that would not end
	// within the run is dropped. The requests have no [StampHeader], because a node may make them
	// wait before it admits them, and that time is not transit.
	Visits []visitors.Visit
	// Conns is the number of connections (default 16, or 256 with Visits), and so the maximum number
	// of requests in flight. Each costs a socket and about 10 kB.
	Conns int
	// Dial opens this stream's connections (default: net.Dialer).
	Dial Dialer
}

// Config describes one run. Zero values select the defaults.
type Config struct {
	Seed    uint64
	Phases  []Phase
	Streams []Stream
	// Timeout is how long a request may wait for its response, measured from when it is sent
	// (default 5 s).
	Timeout time.Duration
	// Queue is how many arrivals of a stream may wait for a free connection (default 4096). Further
	// arrivals count as overflow. A longer queue absorbs a longer stall of the target.
	Queue int
	// Late is how long after its intended time a request may be sent before it counts as late
	// (default 20 ms). Late requests are still sent.
	Late time.Duration
	// Bin is the resolution of the report's time series (default 100 ms).
	Bin time.Duration
}

func (c *Config) setDefaults() {
	c.Timeout = cmp.Or(c.Timeout, 5*time.Second)
	c.Queue = cmp.Or(c.Queue, 4096)
	c.Late = cmp.Or(c.Late, 20*time.Millisecond)
	c.Bin = cmp.Or(c.Bin, 100*time.Millisecond)
}

// Generator generates the load of one run. Create it with [New], and call Run once.
type Generator struct {
	cfg     Config
	streams []*stream
	ends    []time.Duration
	started chan struct{} // closed once start is set
	start   time.Time
}

// stream is the runtime state of one Stream: a dispatcher, a queue and workers.
type stream struct {
	cfg   *Config
	plan  *schedule
	conns []*conn
	queue chan arrival
	start time.Time // set before the workers start
	away  atomic.Bool

	sum        *tally
	onResponse func(client uint32, status int) // may be nil
}

// New prepares a run.
func New(cfg Config) (*Generator, error) {
	cfg.setDefaults()
	g := &Generator{cfg: cfg, started: make(chan struct{}), ends: phaseEnds(cfg.Phases)}
	var end time.Duration
	if len(g.ends) > 0 {
		end = g.ends[len(g.ends)-1]
	}
	for i, s := range cfg.Streams {
		switch {
		case len(s.Visits) > 0:
			if slices.ContainsFunc(s.Rates, func(rate float64) bool { return rate > 0 }) {
				return nil, fmt.Errorf("load: stream %q has both rates and visits", s.Name)
			}
			s.Rates, s.Conns = nil, cmp.Or(s.Conns, pageConns)
		case s.Every == 0 && s.Rates != nil && len(s.Rates) != len(cfg.Phases):
			return nil, fmt.Errorf("load: stream %q: %d rates for %d phases", s.Name, len(s.Rates), len(cfg.Phases))
		}
		st := &stream{
			cfg:        &g.cfg,
			onResponse: s.OnResponse,
			plan:       newSchedule(cfg.Seed, i, s, g.ends),
			queue:      make(chan arrival, cfg.Queue),
			sum:        newTally(s.Name, len(cfg.Phases), end, cfg.Bin),
		}
		st.sum.sum.Pages = st.plan.planVisits(s.Visits)
		s.Conns = cmp.Or(s.Conns, 16)
		if s.Dial == nil {
			s.Dial = (&net.Dialer{}).DialContext
		}
		for range s.Conns {
			c, err := newConn(s, cfg.Timeout)
			if err != nil {
				return nil, err
			}
			st.conns = append(st.conns, c)
		}
		g.streams = append(g.streams, st)
	}
	return g, nil
}

func phaseEnds(phases []Phase) (ends []time.Duration) {
	var end time.Duration
	for _, p := range phases {
		end += p.Length
		ends = append(ends, end)
	}
	return ends
}

// Run generates the load, and returns when every request has completed or failed. Cancelling ctx
// ends it early: arrivals not yet due are not offered, and requests in flight count as errors of
// kind "cancelled". The only possible error is that of ctx.
func (g *Generator) Run(ctx context.Context) error {
	g.start = time.Now()
	close(g.started)
	var wg sync.WaitGroup
	for _, s := range g.streams {
		s.start = g.start
		wg.Go(func() { s.dispatch(ctx) })
		for _, c := range s.conns {
			wg.Go(func() { s.work(ctx, c) })
		}
	}
	wg.Wait()
	return ctx.Err()
}

// Started returns a channel that is closed when the run begins.
func (g *Generator) Started() <-chan struct{} { return g.started }

// Start returns the time at which the run began. It is valid once Started is closed.
func (g *Generator) Start() time.Time { return g.start }

// Away marks a stream's target as down or up. While the target is down, arrivals are not sent, and
// failed requests count as Cell.Away instead of as errors. Connections are closed as they become
// idle, as a load balancer would close them. Pass true before killing the target, and false once
// the target listens again.
func (g *Generator) Away(stream int, away bool) {
	s := g.streams[stream]
	if s.away.Swap(away) != away && away {
		for _, c := range s.conns {
			c.retire()
		}
	}
}

// Report returns a snapshot of the counts so far, by stream.
func (g *Generator) Report() Report {
	r := Report{Bin: g.cfg.Bin}
	for _, p := range g.cfg.Phases {
		r.Phases = append(r.Phases, p.Name)
	}
	for _, s := range g.streams {
		r.Streams = append(r.Streams, s.sum.snapshot())
	}
	return r
}

// dispatch hands each arrival to the workers when it is due.
func (s *stream) dispatch(ctx context.Context) {
	defer close(s.queue)
	for a, ok := s.plan.next(); ok && ctx.Err() == nil; a, ok = s.plan.next() {
		if wait := time.Until(s.start.Add(a.at)); wait > 0 && !clock.Sleep(ctx, wait) {
			return
		}
		s.sum.offered(a)
		if s.away.Load() {
			s.sum.notSent(a)
			continue
		}
		select {
		case s.queue <- a:
		default:
			s.sum.overflow(a)
		}
	}
}

// work sends arrivals over one connection until there are no more.
func (s *stream) work(ctx context.Context, c *conn) {
	defer c.drop()
	for a, ok := c.await(s.queue); ok; a, ok = c.await(s.queue) {
		if s.away.Load() {
			s.sum.notSent(a)
			continue
		}
		late := time.Since(s.start)-a.at > s.cfg.Late
		status, err := c.do(ctx, a.client)
		took := time.Since(s.start) - a.at
		if err == nil && s.onResponse != nil {
			s.onResponse(a.client, status)
		}
		if err != nil && s.away.Load() {
			s.sum.notSent(a)
		} else {
			s.sum.completed(a, late, took, status, err)
		}
	}
}
