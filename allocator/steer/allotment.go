package steer

import "gonum.org/v1/gonum/floats"

// allotments divides each backend's capacity among the traffic sources. An allotment is the maximum
// rate that one source may send to one backend. If all nodes have the same view, a backend's
// allotments sum to at most AllowedUtilization of its capacity, however each node splits its
// traffic.
//
// The division starts from the loads that the market solver plans. Starting from the reported loads
// would create a feedback loop, which oscillates near full load when gossip is delayed.
type allotments struct {
	// of holds the allotment of every source at every backend, as a fraction of the backend's
	// capacity. It is kept between steps, so that a source that stops reporting can keep its last
	// allotments.
	of [][]float64
	// By backend: free is the capacity that remains after the planned load, kept is the fraction of
	// the planned load that fits the capacity, and own is this node's allotment.
	free, kept, own []float64
	// totals and wanted (the sum of source.want) are saved by divide, for reuse by [Node.Peer].
	totals []backendTotals
	wanted float64
}

func newAllotments(sources, backends int) allotments {
	row := func() []float64 { return make([]float64, backends) }
	return allotments{of: Matrix(sources, backends), free: row(), kept: row(), own: row(), totals: make([]backendTotals, backends)}
}

// backendTotals sums the inputs of the division over all sources that have a route to one backend.
type backendTotals struct{ want, load, rate, count float64 }

// divide computes the maximum rate of each source at each backend, and returns this node's rates.
// Each source first gets its planned load, reduced in proportion if the backend is overloaded. The
// remaining capacity goes first to sources whose rate limit exceeds what they have got so far. The
// rest is divided partly by planned load, partly by total rate and partly evenly.
func (a *allotments) divide(c *cluster) []float64 {
	a.reserve(c)
	a.wanted = 0
	for i := range c.sources {
		if s := &c.sources[i]; !s.Silent {
			s.want = a.want(s)
			a.wanted += s.want
		}
	}
	urgent := a.urgent(a.wanted)
	for j, b := range c.backends {
		var all backendTotals
		for i := range c.sources {
			if s := &c.sources[i]; !s.Silent && finite(s.Delay[j]) {
				all = backendTotals{all.want + s.want, all.load + s.planned[j], all.rate + s.bid, all.count + 1}
			}
		}
		for i := range c.sources {
			if s := &c.sources[i]; !s.Silent {
				a.of[i][j] = 0
				if finite(s.Delay[j]) {
					a.of[i][j] = a.allot(s, j, all, urgent) / b.Capacity
				}
			}
		}
		a.totals[j], a.own[j] = all, a.of[c.self][j]*b.Capacity
	}
	return a.own
}

func (a *allotments) want(s *source) float64 {
	return max(0, max(s.Limit, s.Rate)-floats.Dot(a.kept, s.planned))
}

// urgent returns the fraction of the free capacity that goes to the sources whose rate limit
// exceeds their planned load. wanted is the sum of those excesses.
func (a *allotments) urgent(wanted float64) float64 {
	return min(0.95, ratio(wanted, floats.Sum(a.free)))
}

func (a *allotments) allot(s *source, j int, all backendTotals, urgent float64) float64 {
	by := func(x, whole float64) float64 { return (x + 1e-9) / (whole + 1e-9*all.count) }
	weight := urgent*by(s.want, all.want) + (1-urgent)*(0.4*by(s.planned[j], all.load)+0.4*by(s.bid, all.rate)+0.2/all.count)
	return a.kept[j]*s.planned[j] + weight*a.free[j]
}

// reserve computes a.free and a.kept for each backend, after setting aside capacity for the sources
// that are not reporting. Such a source may still be sending from behind a partition, so it keeps
// its last allotments. A source that has never reported is assumed to split its traffic in
// proportion to the backends' capacities.
func (a *allotments) reserve(c *cluster) {
	var limits float64
	for i := range c.sources {
		limits += max(c.sources[i].Limit, c.sources[i].Rate)
	}
	for j, b := range c.backends {
		a.free[j], a.kept[j] = AllowedUtilization*b.Capacity-c.other[j], 0
	}
	whole := max(limits/AllowedUtilization, Admissible(c.backends)/MaxUtilization)
	for i := range c.sources {
		s := &c.sources[i]
		maximum, known := max(s.Limit, s.Rate), floats.Sum(a.of[i]) > 0
		for j, b := range c.backends {
			switch {
			case !s.Silent:
				a.kept[j] += s.planned[j]
			case known && maximum > 0:
				a.free[j] -= a.of[i][j] * b.Capacity
			default:
				a.free[j] -= ratio(maximum, whole) * b.Capacity
			}
		}
	}
	for j, load := range a.kept {
		free := max(0, a.free[j])
		a.free[j], a.kept[j] = max(0, free-load), min(1, ratio(free, load))
	}
}
