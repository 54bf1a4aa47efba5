package steer

import "gonum.org/v1/gonum/floats"

// allotments divides each backend's capacity among the sources. Nodes with the same view get
// allotments that sum to at most AllowedUtilization of it, whatever their splits are.
//
// They start from the market's plan. Allotments that started from the reported loads would feed
// back into those loads, and near full load that loop oscillates when rows are late.
type allotments struct {
	// of has every source's allotments as parts of the capacities, so that those of a source
	// that falls silent are known.
	of [][]float64
	// room is what a backend has left, and kept the part of its load that fits.
	room, kept, own []float64
	// claims and wanted are the sums of the last division.
	claims []claims
	wanted float64
}

func newAllotments(sources, backends int) allotments {
	row := func() []float64 { return make([]float64, backends) }
	return allotments{of: Matrix(sources, backends), room: row(), kept: row(), own: row(), claims: make([]claims, backends)}
}

// claims sums what the sources with a route to one backend bring to its division.
type claims struct{ want, load, rate, count float64 }

// divide returns the node's own allotments. Each source keeps its planned load, cut in
// proportion where a backend has too much. The room that is left goes first to sources that
// may admit more than they keep, and then by load, by rate and evenly.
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
		var all claims
		for i := range c.sources {
			if s := &c.sources[i]; !s.Silent && finite(s.Delay[j]) {
				all = claims{all.want + s.want, all.load + s.planned[j], all.rate + s.bid, all.count + 1}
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
		a.claims[j], a.own[j] = all, a.of[c.self][j]*b.Capacity
	}
	return a.own
}

func (a *allotments) want(s *source) float64 {
	return max(0, max(s.Limit, s.Rate)-floats.Dot(a.kept, s.planned))
}

// urgent is the part of the room that goes by want.
func (a *allotments) urgent(wanted float64) float64 {
	return min(0.95, part(wanted, floats.Sum(a.room)))
}

func (a *allotments) allot(s *source, j int, all claims, urgent float64) float64 {
	by := func(x, whole float64) float64 { return (x + 1e-9) / (whole + 1e-9*all.count) }
	weight := urgent*by(s.want, all.want) + (1-urgent)*(0.4*by(s.planned[j], all.load)+0.4*by(s.bid, all.rate)+0.2/all.count)
	return a.kept[j]*s.planned[j] + weight*a.room[j]
}

// reserve sets room and kept. A silent source may still be sending behind a partition, so it
// keeps its last allotments. One that was never heard is assumed to split by capacity.
func (a *allotments) reserve(c *cluster) {
	var limits float64
	for i := range c.sources {
		limits += max(c.sources[i].Limit, c.sources[i].Rate)
	}
	for j, b := range c.backends {
		a.room[j], a.kept[j] = AllowedUtilization*b.Capacity-c.other[j], 0
	}
	whole := max(limits/AllowedUtilization, Admissible(c.backends)/MaxUtilization)
	for i := range c.sources {
		s := &c.sources[i]
		most, known := max(s.Limit, s.Rate), floats.Sum(a.of[i]) > 0
		for j, b := range c.backends {
			switch {
			case !s.Silent:
				a.kept[j] += s.planned[j]
			case known && most > 0:
				a.room[j] -= a.of[i][j] * b.Capacity
			default:
				a.room[j] -= part(most, whole) * b.Capacity
			}
		}
	}
	for j, load := range a.kept {
		room := max(0, a.room[j])
		a.room[j], a.kept[j] = max(0, room-load), min(1, part(room, load))
	}
}
