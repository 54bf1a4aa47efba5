// Package steering decides how a node's listeners spread their requests over backends. It runs in
// the control loop of package core, uses the solver of package steer, and writes the result to the
// routing tables of package route. Each tick, for each steered listener:
//
//	measure  requests and probes -> rate, latencies, capacities    (measure.go, capacity.go, price.go)
//	view     these and the peers' reports -> one view              (view.go, report.go)
//	step     package steer: view -> split and allotments           (pool.go)
//	level    sticky keys -> replicas, by their capacities          (replicas.go)
//	shed     less healthy capacity than the limit -> lower shares  (pool.go)
//
// Rates are requests per second and latencies are seconds, in floating point. Steering can only
// lower a node's share, so it cannot cause a budget to be exceeded.
package steering

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// Listener describes a steered listener. Nodes match listeners and backends by name.
type Listener struct {
	Name     string
	Method   steer.Method
	Backends []Backend
	Table    *route.Table
	Metric   orca.Metric
	// Budget is the budget that the listener charges first, or empty.
	Budget string
	// Sheds means that each unit of Budget is one request to these backends, so the budget can
	// refuse the requests that they cannot serve.
	Sheds bool
	// Sticky means that requests are routed by key, according to the plan's weights.
	Sticky bool
	// Exported means that an external proxy routes the requests that Budget admits, using the
	// plan's weights.
	Exported bool
}

// Backend is a backend as configured.
type Backend struct {
	Name     string
	Capacity float64       // upper bound in requests per second; 0 if there is none
	Penalty  time.Duration // added to the latency
}

// Set holds the steered listeners of a node.
type Set struct {
	node     *local.Node
	shares   *share.Set
	pools    []*pool
	attached bool
	turn     int // round-robin position in appendTracked
}

// New returns a set without listeners, which does nothing.
func New(node *local.Node, shares *share.Set) *Set { return &Set{node: node, shares: shares} }

// Configure replaces the listeners. Measurements carry over by name.
func (s *Set) Configure(now int64, listeners []Listener) {
	before := s.pools
	s.pools = nil
	for _, l := range listeners {
		p := newPool(now, s.node, l)
		if at := slices.IndexFunc(before, func(old *pool) bool { return old.Name == l.Name }); at >= 0 {
			p.inherit(before[at])
		}
		s.pools = append(s.pools, p)
	}
	for _, b := range s.shares.Budgets() {
		if !slices.ContainsFunc(listeners, func(l Listener) bool { return l.Sheds && l.Budget == b.Name }) {
			b.Shed(0)
		}
	}
	if len(listeners) > 0 && !s.attached {
		s.attached = true
		s.node.Attach(ledger.TagSteering, s.appendReports)
		s.node.Attach(ledger.TagBackends, s.appendTracked)
	}
}

func (s *Set) appendReports(_ int64, dst []byte) []byte {
	for _, p := range s.pools {
		if p.plan != nil {
			dst = p.layout.append(dst, &p.own)
		}
	}
	return dst
}

// Tick updates the routing plan of each listener.
func (s *Set) Tick(now int64, leaving bool) {
	for _, p := range s.pools {
		p.budget, p.own.leaving = share.Named(s.shares.Budgets(), p.Budget), leaving
		// Skip a tick that closely follows the previous one, as happens after a command, because
		// the interval is too short to measure a rate.
		if now-p.measured >= int64(s.node.Tick/4) {
			p.tick(now)
		}
		if p.Sheds && p.budget != nil && p.plan != nil {
			p.budget.Shed(p.shedTo())
		}
	}
}

// Busy reports whether there is traffic, in which case this node must gossip its measurements to
// all peers at every tick.
func (s *Set) Busy() bool {
	return slices.ContainsFunc(s.pools, func(p *pool) bool { return p.own.rate > 0 })
}
