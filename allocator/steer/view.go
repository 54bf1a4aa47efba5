package steer

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

// Source is the latest report from one source of traffic.
type Source struct {
	// Rate is the total traffic that the source has to send. If it is less than the sum of Load,
	// that sum is used instead.
	Rate float64
	// Limit is the maximum rate that the source may admit, or 0 if that is unknown.
	Limit float64
	// Load is the rate that the source currently sends to each backend, or nil if that is unknown.
	Load []float64
	// Delay is the unloaded delay of each of the source's routes, +Inf for a route that is down, or
	// nil if unknown. A node passes its own delays as it published them, so that all nodes solve
	// the same problem.
	Delay []float64
	// Silent marks a source that has not reported for several ticks. The backend capacity last
	// allotted to it stays reserved, unless its Limit and Rate are both 0.
	Silent bool
}

// View is a node's input for one tick. Sources and backends keep their order between steps. A
// number that is missing, negative or NaN counts as 0; a delay of NaN counts as +Inf.
type View struct {
	Backends []Backend
	Sources  []Source
	// Self is the node's own index in Sources.
	Self int
	// Stale is the age of the peers' reports in ticks, at the 95th percentile.
	Stale float64
	// Other is the load of each backend that no source reports. It may be nil.
	Other []float64
}

// source is a Source whose numbers have been sanitized.
type source struct {
	Source
	// followsPrices is set if the source is expected to move its traffic to cheaper backends: it is
	// reporting, and has a known usable route.
	followsPrices bool
	// bid is the source's total rate as input to the equilibrium solver (type market), and planned
	// is the load that the solution puts on each backend.
	bid     float64
	planned []float64
	// want is how much the source may admit beyond its planned load.
	want float64
}

// cluster is a View whose numbers have been sanitized.
type cluster struct {
	backends    []Backend
	sources     []source
	self        int
	stale       float64
	other, load []float64
	// rate is the total rate of the sources that follow prices.
	rate float64
}

func newCluster(sources, backends int) cluster {
	c := cluster{
		backends: make([]Backend, backends), sources: make([]source, sources),
		other: make([]float64, backends), load: make([]float64, backends),
	}
	load := Matrix(sources, backends)
	delay := Matrix(sources, backends)
	planned := Matrix(sources, backends)
	for i := range c.sources {
		c.sources[i].Load = load[i]
		c.sources[i].Delay = delay[i]
		c.sources[i].planned = planned[i]
	}
	return c
}

// read copies and sanitizes a View. It reports whether any source started or stopped following
// prices, or one of this node's routes went down or came up.
func (c *cluster) read(v View) (changed bool) {
	c.self = v.Self
	c.stale = sanitize(v.Stale)
	c.rate = 0
	for j, b := range v.Backends {
		c.backends[j] = Backend{sanitize(b.Capacity), sanitize(b.Base), sanitize(b.Queue)}
		c.other[j] = sanitize(at(v.Other, j))
	}
	copy(c.load, c.other)
	for i, reported := range v.Sources {
		s := &c.sources[i]
		own := i == v.Self
		routes := 0
		for j, b := range c.backends {
			delay := math.Inf(1)
			if d := at(reported.Delay, j); b.up() && finite(d) {
				delay = min(max(d, 0), maxDelay)
				routes++
			}
			changed = changed || own && finite(delay) != finite(s.Delay[j])
			s.Load[j], s.Delay[j] = sanitize(at(reported.Load, j)), delay
			c.load[j] += s.Load[j]
		}
		s.Rate = max(sanitize(reported.Rate), floats.Sum(s.Load))
		s.bid = s.Rate
		s.Limit = sanitize(reported.Limit)
		s.Silent = reported.Silent && !own
		delaysKnown := own || reported.Delay != nil
		moves := routes > 0 && !s.Silent && delaysKnown
		changed = changed || moves != s.followsPrices
		s.followsPrices = moves
		if moves {
			c.rate += s.Rate
		}
	}
	return changed
}

// maxDelay bounds delays, so that a price is not lost to rounding when it is added to a delay.
const maxDelay = 3600

func at(row []float64, j int) float64 {
	if j < len(row) {
		return row[j]
	}
	return 0
}
