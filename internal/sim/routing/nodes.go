package routing

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/subak-io/subak/allocator/steer"
)

// nodes is the router that simulates Subak's routing methods. It runs one steer.Node for each view,
// which is the set of gossip rows (load reports) that a location has received. In a small network
// every location has its own view. In a large network locations share views, because otherwise the
// run time would be quadratic in the number of locations.
type nodes struct {
	*world
	nodes []steer.Node
	plans []*steer.Plan
	// rows[t][i] is the gossip row that location i published in tick t. newest[k][i] is the tick of
	// the newest row from location i that node k has received.
	rows   [][]steer.Source
	newest [][]int
	random *rand.Rand
}

const (
	// manyLocations is the network size above which all nodes use the market method, whatever their
	// configured method. Nodes with the same gossip rows can then share one solution.
	manyLocations = 50
	// lossyViews is the number of different sets of received gossip rows that are simulated under
	// packet loss in a network of more than manyLocations.
	lossyViews = 16
)

func newNodes(method steer.Method) func(*world) router {
	return func(w *world) router {
		switch count := len(w.ticks[0].Rate); {
		case count <= manyLocations:
			return w.newNodes(method, count)
		case w.loss > 0:
			return w.newNodes(method, lossyViews)
		}
		return w.newNodes(method, 1)
	}
}

func (w *world) newNodes(method steer.Method, views int) *nodes {
	count := len(w.ticks[0].Rate)
	r := &nodes{world: w, plans: make([]*steer.Plan, count), random: rand.New(rand.NewPCG(w.seed, 2))}
	for range views {
		r.nodes = append(r.nodes, steer.Node{Method: method, Explore: steer.DefaultExplore})
		r.newest = append(r.newest, make([]int, count))
	}
	return r
}

func (r *nodes) observe(t int, flow [][]float64) {
	m := r.ticks[t]
	rows := make([]steer.Source, len(flow))
	for i := range rows {
		rows[i] = steer.Source{Rate: m.Rate[i], Limit: m.share[i], Load: flow[i]}
		for _, d := range m.measured[i] {
			rows[i].Delay = append(rows[i].Delay, steer.DecodeDelay(steer.EncodeDelay(d)))
		}
	}
	r.rows = append(r.rows, rows)
	if len(r.nodes) < len(rows) {
		r.planTogether(t)
	} else {
		r.planEach(t)
	}
}

// planTogether computes the routing plans of a large network. It solves for the market prices once
// per view (set of received gossip rows), and derives the plans of all locations with that view
// from the one solution.
func (r *nodes) planTogether(t int) {
	view := steer.View{Backends: r.ticks[t].Backends, Sources: make([]steer.Source, len(r.plans))}
	for k, newest := range r.newest {
		r.receiveRows(t, newest, r.random)
		for i, tick := range newest {
			view.Sources[i] = r.rows[tick][i]
		}
		r.nodes[k].Step(view)
		for i := k; i < len(r.plans); i += len(r.nodes) {
			own := r.rows[t][i]
			own.Limit = r.ticks[t+1].share[i]
			plan := r.nodes[k].Peer(i, own)
			r.plans[i] = &plan
		}
	}
}

func (r *nodes) planEach(t int) {
	view := steer.View{Backends: r.ticks[t].Backends, Sources: make([]steer.Source, len(r.plans))}
	ages := make([]int, len(r.plans))
	for self, newest := range r.newest {
		r.receiveRows(t, newest, r.random)
		newest[self] = t
		for i, tick := range newest {
			view.Sources[i] = r.rows[tick][i]
			ages[i] = t - tick
		}
		// A node knows its own share without gossip delay, so use the share that applies in the
		// next tick.
		view.Sources[self].Limit = r.ticks[t+1].share[self]
		slices.Sort(ages)
		view.Self, view.Stale = self, float64(ages[int(math.Ceil(0.95*float64(len(ages))))-1])
		r.plans[self] = r.nodes[self].Step(view)
	}
}

func (r *nodes) route(i int, rate float64, into []float64) { r.plans[i].Route(rate, into) }
