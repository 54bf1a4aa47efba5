package routing

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/subak-io/subak/allocator/steer"
)

// nodes runs a steer.Node for each location, each with its own view.
type nodes struct {
	*world
	nodes []steer.Node
	plans []*steer.Plan
	// rows is what the locations published in each tick, and newest what each node has of it.
	rows   [][]steer.Source
	newest [][]int
	random *rand.Rand
}

func newNodes(method steer.Method) func(*world) router {
	return func(w *world) router {
		count := len(w.ticks[0].Rate)
		r := &nodes{world: w, plans: make([]*steer.Plan, count), random: rand.New(rand.NewPCG(w.seed, 2))}
		for range count {
			r.nodes = append(r.nodes, steer.Node{Method: method, Explore: steer.DefaultExplore})
			r.newest = append(r.newest, make([]int, count))
		}
		return r
	}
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

	view := steer.View{Backends: m.Backends, Sources: make([]steer.Source, len(rows))}
	ages := make([]int, len(rows))
	for self, newest := range r.newest {
		r.hear(t, newest, r.random)
		newest[self] = t
		for i, tick := range newest {
			view.Sources[i], ages[i] = r.rows[tick][i], t-tick
		}
		// A node knows the share by which it is about to admit.
		view.Sources[self].Limit = r.ticks[t+1].share[self]
		slices.Sort(ages)
		view.Self, view.Stale = self, float64(ages[int(math.Ceil(0.95*float64(len(ages))))-1])
		r.plans[self] = r.nodes[self].Step(view)
	}
}

func (r *nodes) route(i int, rate float64, into []float64) { r.plans[i].Route(rate, into) }
