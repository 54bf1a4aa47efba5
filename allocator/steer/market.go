package steer

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

const (
	// maxSoftness is the maximum temperature, in seconds, of the softmax by which a source chooses
	// routes: a route that costs this much more is preferred less by the factor e. If sources chose
	// only the cheapest route, nodes whose views differ slightly would disagree on where all of a
	// source's traffic goes.
	maxSoftness = 0.004
	// cleared is the tolerance of the price search: the excess demand, as a fraction of a backend's
	// capacity, at which it stops.
	cleared = 1e-3
	// negligible is the softmax cutoff: a route gets no traffic if its cost exceeds the cheapest
	// route's by this many times the softness.
	negligible = 16
)

// market finds the equilibrium prices (marginal delays) of the backends. At these prices, the
// sources choose routes so that the load on each backend produces exactly that backend's price. The
// prices maximize the smoothed dual problem, which is concave and has one variable for each
// backend.
type market struct {
	price, trial, step []float64
	// fixed is, by backend, the load from senders that do not react to prices.
	fixed []float64
	// excess and curvature are the dual's gradient and negated Hessian at the last evaluation.
	excess, curvature []float64
	choice            []float64
	// shed is the factor, at most 1, by which the sources' rates are scaled down so that their sum
	// fits the backends' free capacity.
	shed float64
	// softness is the smoothing parameter of the last solution, see maxSoftness.
	softness float64
	warm     bool
}

func newMarket(backends int) market {
	row := func() []float64 { return make([]float64, backends) }
	return market{
		price: row(), trial: row(), step: row(), fixed: row(), excess: row(), choice: row(),
		curvature: make([]float64, backends*backends),
	}
}

// solve finds the equilibrium prices, and writes each source's planned load and this node's split.
func (m *market) solve(c *cluster, split []float64) {
	copy(m.fixed, c.other)
	var bids, free, queue float64
	for i := range c.sources {
		if s := &c.sources[i]; s.followsPrices {
			bids += s.bid
		} else {
			floats.Add(m.fixed, s.Load)
			copy(s.planned, s.Load)
		}
	}
	for j, b := range c.backends {
		if b.up() {
			free += max(0, AllowedUtilization*b.Capacity-m.fixed[j])
			queue = max(queue, b.queue())
		}
	}
	m.shed = min(1, ratio(free, bids))
	softness := min(maxSoftness, queue)
	m.softness = softness

	if !m.warm || !m.search(c, softness, 12) {
		// Newton's method needs a nearby starting point, so solve more strongly smoothed problems
		// first.
		for j, b := range c.backends {
			m.price[j] = b.Base
		}
		for softer := 0.25; softer > softness; softer /= 4 {
			m.search(c, softer, 30)
		}
		m.warm = m.search(c, softness, 30)
	}
	clear(split)
	if own := &c.sources[c.self]; own.followsPrices {
		choose(split, c.backends, own.Delay, m.price, softness)
	}
}

// search improves the prices by damped Newton steps, and reports whether they reached equilibrium
// within the tolerance.
func (m *market) search(c *cluster, softness float64, steps int) bool {
	value, worst := m.evaluate(c, m.price, softness)
	for ; worst > cleared; steps-- {
		copy(m.step, m.excess)
		if steps == 0 || !solveLinear(m.curvature, m.step) {
			return false
		}
		before, gain := value, floats.Dot(m.step, m.excess)
		for length := 1.0; ; length /= 3 {
			if length < 1e-8 {
				return false
			}
			floats.AddScaledTo(m.trial, m.price, length, m.step)
			if value, worst = m.evaluate(c, m.trial, softness); value >= before+0.1*length*gain {
				break
			}
		}
		copy(m.price, m.trial)
	}
	return true
}

// evaluate returns the dual's value and the largest relative excess demand at some prices.
func (m *market) evaluate(c *cluster, price []float64, softness float64) (value, worst float64) {
	n := len(price)
	copy(m.excess, m.fixed)
	clear(m.curvature)
	for i := range c.sources {
		s := &c.sources[i]
		if !s.followsPrices {
			continue
		}
		rate := s.bid * m.shed
		value += rate * choose(m.choice, c.backends, s.Delay, price, softness)
		for j, f := range m.choice {
			s.planned[j] = rate * f
			if f == 0 {
				continue
			}
			m.excess[j] += rate * f
			response := rate * f / softness
			m.curvature[j*n+j] += response * (1 - f)
			for k := j + 1; k < n; k++ {
				m.curvature[j*n+k] -= response * m.choice[k]
			}
		}
	}
	for j, b := range c.backends {
		if !b.up() {
			m.excess[j], m.curvature[j*n+j] = 0, 1
			continue
		}
		load := b.LoadAt(price[j])
		total, _, slope := b.curve(load)
		value += total + price[j]*(m.fixed[j]-load)
		m.excess[j] -= load
		m.curvature[j*n+j] += 1 / slope
		worst = max(worst, math.Abs(m.excess[j])/b.Capacity)
	}
	return value, worst
}

// choose writes to split the fraction of a source's traffic for each backend, as a softmax over
// route delay plus backend price. Routes of equal cost share the traffic in proportion to capacity.
// It returns the soft minimum of the route costs.
func choose(split []float64, backends []Backend, delay, price []float64, softness float64) float64 {
	minimum, sum := math.Inf(1), 0.0
	for j, d := range delay {
		if cost := d + price[j]; cost < minimum {
			minimum = cost
		}
	}
	for j, d := range delay {
		split[j] = 0
		if above := d + price[j] - minimum; above < negligible*softness {
			split[j] = backends[j].Capacity * math.Exp(-above/softness)
			sum += split[j]
		}
	}
	floats.Scale(1/sum, split)
	return minimum - softness*math.Log(sum)
}
