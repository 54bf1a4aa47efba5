package steer

import "gonum.org/v1/gonum/floats"

// allotments divides each backend's capacity among the sources. Nodes with the same view get
// allotments that sum to at most AllowedUtilization of the capacity, regardless of their splits.
//
// The division starts from the loads that the market solver plans. Starting from the reported loads
// would create a feedback loop, which oscillates near full load when gossip is delayed.
type allotments struct {
	// of holds every source's allotments as fractions of the capacities, so that they are still
	// known if a source stops reporting.
	of [][]float64
	// free is each backend's remaining capacity, and kept is the fraction of its planned load that
	// fits.
	free, kept, own []float64
	// totals and wanted are the sums from the last call of divide.
	totals []backendTotals
	wanted float64
}

func newAllotments(sources, backends int) allotments {
	row := func() []float64 { return make([]float64, backends) }
	return allotments{of: Matrix(sources, backends), free: row(), kept: row(), own: row(), totals: make([]backendTotals, backends)}
}

// backendTotals sums the inputs of the division over all sources that have a route to one backend.
type backendTotals struct{ want, load, rate, count float64 }

// divide returns this node's allotments. Each source keeps its planned load, reduced in proportion
// if a backend is overloaded. The remaining capacity goes first to sources that may admit more than
// they keep. The rest is divided partly by load, partly by rate and partly evenly.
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

// urgent returns the fraction of the free capacity that is divided in proportion to source.want.
func (a *allotments) urgent(wanted float64) float64 {
	return min(0.95, ratio(wanted, floats.Sum(a.free)))
}

func (a *allotments) allot(s *source, j int, all backendTotals, urgent float64) float64 {
	by := func(x, whole float64) float64 { return (x + 1e-9) / (whole + 1e-9*all.count) }
	weight := urgent*by(s.want, all.want) + (1-urgent)*(0.4*by(s.planned[j], all.load)+0.4*by(s.bid, all.rate)+0.2/all.count)
	return a.kept[j]*s.planned[j] + weight*a.free[j]
}

// reserve computes free and kept. A source that has stopped reporting may still be sending behind a
// partition, so it keeps its last allotments. A source that never reported is assumed to split by
// capacity.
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
