package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/sim/visitors"
)

// shape is a pattern of arrivals. Each keeps its meaning for any limit, because a flow's size is a
// multiple of the limit.
type shape string

const (
	steady  shape = "steady"  // random arrivals
	step    shape = "step"    // random arrivals that begin when period has passed
	pulses  shape = "pulses"  // random arrivals that are on for one period and off for the next
	moving  shape = "moving"  // random arrivals that move to the next node after each period
	batches shape = "batches" // one second's requests within batchSpan, once in each period
	pages   shape = "pages"   // visitors who load web pages
	costs   shape = "costs"   // random arrivals whose costs differ
	workers shape = "workers" // clients that send their next request only after a response
	pausing shape = "pausing" // workers that sleep for pause after a refusal
)

const (
	// Traffic runs for lead before it is scored, and is then scored for span.
	lead, span = 3 * time.Second, 15 * time.Second
	batchSpan  = 50 * time.Millisecond
	pause      = time.Second
)

// flow is the traffic of one shape in one class. In a fair class, each flow is a tenant.
type flow struct {
	shape   shape
	class   int
	size    float64 // units per second while the flow is on, as a multiple of the limit
	nodes   []int   // where its requests arrive
	period  time.Duration
	workers int
}

func (f flow) String() string {
	return fmt.Sprintf("c%d %s %.2f at %v, period %s, %d workers", f.class, f.shape, f.size, f.nodes, f.period, f.workers)
}

// limiter is what a flow needs from the cluster and from the reference. Times count from the start
// of the traffic.
type limiter interface {
	now() time.Duration
	at(t time.Duration, do func())
	// serve decides a request of flow number i, and calls done at once or after a wait.
	serve(i, node int, cost int64, done func(served bool, wait time.Duration))
}

// sender sends one flow to one limiter. Senders with the same seed offer the same requests, unless
// their clients react to the responses.
type sender struct {
	flow
	to       limiter
	index    int
	rate     float64 // units per second
	largest  int64
	stretch  time.Duration // see clock
	allCosts bool          // every shape has unequal costs
	random   *rand.Rand
	tally    *tally
}

func (s *sender) start() {
	switch s.shape {
	case batches:
		s.sendBatches()
	case pages:
		s.sendPages()
	case workers, pausing:
		s.startWorkers()
	default:
		s.scheduleArrival()
	}
}

// request sends one request now. then may be nil.
func (s *sender) request(node int, cost int64, then func(served bool)) {
	scored := s.to.now() >= lead
	s.to.serve(s.index, node, cost, func(served bool, wait time.Duration) {
		if scored {
			s.tally.add(cost, served, wait)
		}
		if then != nil {
			then(served)
		}
	})
}

func (s *sender) anyNode() int { return s.nodes[s.random.IntN(len(s.nodes))] }

func (s *sender) scheduleArrival() {
	cost, meanCost := int64(1), 1.0
	if s.shape == costs || s.allCosts {
		cost, meanCost = 1+s.random.Int64N(s.largest), float64(1+s.largest)/2
	}
	// Round to microseconds, so that the last bits of a logarithm cannot change a run.
	gap := time.Duration(s.random.ExpFloat64() * meanCost / s.rate * float64(time.Second)).Round(time.Microsecond)
	at := s.to.now() + gap
	if at >= lead+span {
		return
	}
	s.to.at(at, func() {
		switch {
		case s.shape == step && at < lead+s.period:
		case s.shape == pulses && at/s.period%2 == 1:
		case s.shape == moving:
			s.request(s.nodes[int(at/s.period)%len(s.nodes)], cost, nil)
		default:
			s.request(s.anyNode(), cost, nil)
		}
		s.scheduleArrival()
	})
}

func (s *sender) sendBatches() {
	n := time.Duration(math.Ceil(s.rate))
	for begin := lead + time.Second; begin < lead+span-batchSpan; begin += s.period {
		node := s.anyNode()
		for i := range n {
			s.to.at(begin+batchSpan*i/n/s.stretch, func() { s.request(node, 1, nil) })
		}
	}
}

func (s *sender) sendPages() {
	traffic := visitors.Traffic{Pages: visitors.Typical(), Rate: s.rate, Nodes: visitors.Zipf(len(s.nodes))}
	for _, v := range traffic.Visits(s.random.Uint64(), lead+span) {
		s.sendPage(v, 0)
	}
}

// sendPage schedules a visit's requests one by one, which keeps the queue of events short.
func (s *sender) sendPage(v visitors.Visit, i int) {
	if i < len(v.Page) && v.At+v.Page[i]/s.stretch < lead+span {
		s.to.at(v.At+v.Page[i]/s.stretch, func() {
			s.request(s.nodes[v.Node], 1, nil)
			s.sendPage(v, i+1)
		})
	}
}

// startWorkers starts clients that each want one request in every interval. A worker never makes up
// for a request that it could not send in time, so a wait or a pause costs it service.
func (s *sender) startWorkers() {
	interval := time.Duration(float64(s.workers) / s.rate * float64(time.Second))
	for i := range s.workers {
		first := time.Duration(s.random.Int64N(int64(interval)))
		for at := first; at < lead+span; at += interval {
			if at >= lead {
				s.tally.unsent++
			}
		}
		s.work(s.nodes[i%len(s.nodes)], first, interval)
	}
}

func (s *sender) work(node int, at, interval time.Duration) {
	if at >= lead+span {
		return
	}
	s.to.at(at, func() {
		if at >= lead {
			s.tally.unsent--
		}
		s.request(node, 1, func(served bool) {
			next := s.to.now()
			if !served && s.shape == pausing {
				next += pause
			}
			s.work(node, max(next, at+interval), interval)
		})
	})
}
