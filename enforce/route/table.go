// Package route holds the routing table of a listener that steers requests among its backends by
// load and latency. It connects the request path with the node's control loop: the loop sets a
// [Plan] each tick and collects the requests' measurements (sample.go). Requests follow the latest
// plan (table.go), so they never wait for the loop.
//
// Its API may change at any time.
//
// Backends are identified by index. Timestamps are nanoseconds on the caller's clock, and rates are
// requests per second. A [Table] is safe for concurrent use.
package route

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// MaxBackends is the size of a [Set].
const MaxBackends = 32

// Set has one bit for each backend.
type Set uint32

// Has reports whether backend j is in the set.
func (s Set) Has(j int) bool { return s>>j&1 != 0 }

// A node may briefly send a backend more requests than its allotted rate allows. The permitted
// excess is some seconds' worth of that rate, plus a fixed number of requests.
const (
	// Once the excess sent to a backend is more than spillAfter seconds' worth of its allotted
	// rate, requests spill over to other backends. Sticky requests use the larger spillStickyAfter.
	spillAfter, spillStickyAfter = 0.1, 0.5 // seconds
	// slack is how many requests a backend may get beyond its allotted rate before any excess is
	// counted. It absorbs random clusters of arrivals at low rates.
	slack = 4 // requests
)

// Plan says where requests go.
type Plan struct {
	// Split is each backend's fraction of the requests.
	Split []float64
	// Weights is a slowly changing version of Split, for sticky requests and for external proxies.
	// Only a backend that is out of use has weight 0. It is nil until the routes have been
	// measured.
	Weights []float64
	// Allotment is the highest sustained rate to each backend.
	Allotment []float64
	// Order lists the backends, cheapest first, to try when a request's first choice is over its
	// allotted rate.
	Order []int
	// Burst is the maximum excess over a backend's allotted rate, expressed as time at that rate.
	// Requests are refused once all backends have reached it.
	Burst time.Duration
}

// Table is the routing state of one listener.
type Table struct {
	mu      sync.Mutex // guards all fields
	plan    Plan
	routes  []state
	drained int64 // when the backlogs were last reduced
	refused int
}

type state struct {
	Sample
	seed     uint64
	capacity float64
	credit   float64 // the backend's running counter in smooth weighted round robin
	backlog  float64 // requests sent in excess of the allotted rate; drains at that rate
}

// NewTable returns a table that splits requests by capacity until it gets a plan. Nodes that use
// the same names map a sticky key to the same backend. A capacity of 0 means unknown.
func NewTable(names []string, capacities []float64) *Table {
	const unbounded = 1e12
	t := &Table{plan: Plan{Burst: time.Second}}
	shares := Shares(capacities)
	total := 0.0
	for _, share := range shares {
		total += share
	}
	for j, name := range names {
		t.routes = append(t.routes, state{seed: xxhash.Sum64String(name), capacity: shares[j]})
		t.plan.Split, t.plan.Order = append(t.plan.Split, shares[j]/total), append(t.plan.Order, j)
		t.plan.Allotment = append(t.plan.Allotment, cmp.Or(capacities[j], unbounded))
	}
	return t
}

// Shares returns the proportions in which backends share sticky keys. These are the capacities,
// with an unknown capacity treated as equal to the largest.
func Shares(capacities []float64) []float64 {
	shares := slices.Clone(capacities)
	for j, c := range capacities {
		shares[j] = cmp.Or(c, slices.Max(capacities), 1)
	}
	return shares
}

// Len returns the number of backends.
func (t *Table) Len() int { return len(t.routes) }

// SetPlan installs a copy of p.
func (t *Table) SetPlan(now int64, p Plan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.drain(now)
	old := t.plan
	t.plan = Plan{
		Split: append(old.Split[:0], p.Split...), Weights: append(old.Weights[:0], p.Weights...),
		Allotment: append(old.Allotment[:0], p.Allotment...), Order: append(old.Order[:0], p.Order...), Burst: p.Burst,
	}
}

// Weights returns a copy of the plan's weights.
func (t *Table) Weights() []float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.plan.Weights)
}

// Pick chooses the backend for a request and counts the request against its allotted rate. It
// returns -1 if no backend has capacity. key is empty unless the request is sticky. failing holds
// the backends that the caller avoids because of their error responses.
func (t *Table) Pick(now int64, key string, failing Set) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.drain(now)
	for j := range t.routes {
		t.routes[j].Failing = failing.Has(j)
	}
	var j int
	if key != "" {
		j = t.byKey(xxhash.Sum64String(key))
	} else {
		j = t.roundRobin()
	}
	if j < 0 {
		j = t.spill(0)
	}
	return t.charge(j)
}

// Move undoes a Pick that chose the backend from, and picks another backend outside the set full.
// It returns -1 if there is none.
func (t *Table) Move(from int, full Set) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.routes[from]
	r.backlog, r.Sent = max(0, r.backlog-1), max(0, r.Sent-1)
	return t.charge(t.spill(full))
}

func (t *Table) charge(j int) int {
	if j < 0 {
		t.refused++
		return j
	}
	t.routes[j].backlog++
	t.routes[j].Sent++
	return j
}

func (t *Table) drain(now int64) {
	if now <= t.drained {
		return
	}
	elapsed := time.Duration(now - t.drained).Seconds()
	t.drained = now
	for j := range t.routes {
		t.routes[j].backlog = max(0, t.routes[j].backlog-elapsed*t.plan.Allotment[j])
	}
}

// ahead returns how far backend j would exceed its allotted rate after one more request, as the
// seconds needed to drain the excess at that rate.
func (t *Table) ahead(j int) float64 {
	if !t.routes[j].Usable() || !(t.plan.Allotment[j] > 0) {
		return math.Inf(1)
	}
	return (t.routes[j].backlog + 1 - slack) / t.plan.Allotment[j]
}

// roundRobin picks a backend by smooth weighted round robin. Evenly spaced requests queue less than
// randomly assigned ones.
func (t *Table) roundRobin() int {
	best, total := -1, 0.0
	for j, f := range t.plan.Split {
		t.routes[j].credit += f
		total += f
		if f > 0 && (best < 0 || t.routes[j].credit > t.routes[best].credit) {
			best = j
		}
	}
	if best < 0 {
		return -1
	}
	t.routes[best].credit -= total
	if t.ahead(best) > spillAfter {
		return -1
	}
	return best
}

// byKey is weighted rendezvous hashing: each backend draws an exponential time from the key,
// at the rate of its weight, and the earliest wins. When one weight changes, keys move only
// to or from that backend.
func (t *Table) byKey(key uint64) int {
	weights := t.plan.Weights
	if len(weights) == 0 {
		weights = t.plan.Split
	}
	best, earliest := -1, math.Inf(1)
	for j, w := range weights {
		if draw := t.routes[j].draw(key, w); draw < earliest && t.ahead(j) <= spillStickyAfter {
			best, earliest = j, draw
		}
	}
	return best
}

// Home returns the backend to which a sticky key hashes when backends are weighted by capacity
// instead of by the current plan. It skips the backends in except, and returns -1 if none remains.
// It does not count a request.
func (t *Table) Home(key string, except Set) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	hash := xxhash.Sum64String(key)
	best := -1
	earliest := math.Inf(1)
	for j := range t.routes {
		if draw := t.routes[j].draw(hash, t.routes[j].capacity); draw < earliest && !except.Has(j) {
			best, earliest = j, draw
		}
	}
	return best
}

func (s *state) draw(key uint64, weight float64) float64 {
	uniform := (float64(mix(key^s.seed)>>12) + 0.5) / (1 << 52)
	return -math.Log(uniform) / weight
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// spill returns the cheapest backend that is within its allotted rate. If all backends are over
// their rates, it returns the one with the smallest excess in seconds, which spreads a burst in
// proportion to the allotted rates. It returns -1 if every excess is above Plan.Burst.
func (t *Table) spill(except Set) int {
	best, least := -1, t.plan.Burst.Seconds()
	for _, j := range t.plan.Order {
		switch ahead := t.ahead(j); {
		case except.Has(j):
		case ahead <= spillAfter:
			return j
		case ahead <= least:
			best, least = j, ahead
		}
	}
	return best
}
