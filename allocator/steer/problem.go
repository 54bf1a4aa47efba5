package steer

import (
	"errors"
	"fmt"
	"math"

	"gonum.org/v1/gonum/floats"
)

// Problem describes the entire cluster at one time. A flow is a matrix with a row for each source,
// which holds the rate that the source sends to each backend. All methods except Optimum require a
// valid Problem.
type Problem struct {
	// Rate is the traffic of each source.
	Rate     []float64
	Backends []Backend
	// Delay is the fixed delay of each route, by source and backend; +Inf means no route.
	Delay [][]float64
	// Link, unless nil, is the capacity of each route, which then is also an M/M/1 queue.
	Link [][]float64
}

// Validate reports the first reason why the problem cannot be solved.
func (p *Problem) Validate() error {
	if len(p.Delay) != len(p.Rate) || p.Link != nil && len(p.Link) != len(p.Rate) {
		return errors.New("steer: Delay and Link need a row for each source")
	}
	valid := func(x float64) bool { return x >= 0 && finite(x) }
	for j, b := range p.Backends {
		if !valid(b.Capacity) || !valid(b.Base) || !valid(b.Queue) {
			return fmt.Errorf("steer: backend %d has a number that is negative or not finite: %+v", j, b)
		}
	}
	for i, rate := range p.Rate {
		if len(p.Delay[i]) != len(p.Backends) || p.Link != nil && len(p.Link[i]) != len(p.Backends) {
			return fmt.Errorf("steer: source %d needs a Delay and Link for each backend", i)
		}
		routed := rate == 0
		for j, d := range p.Delay[i] {
			if d < 0 || math.IsNaN(d) {
				return fmt.Errorf("steer: the route from source %d to backend %d has the delay %g", i, j, d)
			}
			routed = routed || p.open(i, j)
		}
		if !valid(rate) || !routed {
			return fmt.Errorf("steer: source %d cannot place its rate of %g", i, rate)
		}
	}
	return nil
}

func (p *Problem) open(i, j int) bool {
	if !p.Backends[j].up() || !finite(p.Delay[i][j]) {
		return false
	}
	unlimitedLinks := p.Link == nil
	return unlimitedLinks || sanitize(p.Link[i][j]) > 0
}

// route returns the same values as Backend.curve, for the usable route from source i to backend j.
func (p *Problem) route(i, j int, rate float64) (total, price, slope float64) {
	if p.Link != nil {
		total, price, slope = MM1(p.Link[i][j]).curve(rate)
	}
	return total + rate*p.Delay[i][j], price + p.Delay[i][j], slope
}

// ByCapacity returns the flow in which each source splits by the capacity of its backends.
func (p *Problem) ByCapacity() [][]float64 {
	flow := Matrix(len(p.Rate), len(p.Backends))
	for i, row := range flow {
		for j, b := range p.Backends {
			if p.open(i, j) {
				row[j] = b.Capacity
			}
		}
		scaleTo(p.Rate[i], row)
	}
	return flow
}

// Loads returns the load of each backend.
func (p *Problem) Loads(flow [][]float64) []float64 {
	loads := make([]float64, len(p.Backends))
	for _, row := range flow {
		floats.Add(loads, row)
	}
	return loads
}

// Prices returns the price of each backend.
func (p *Problem) Prices(flow [][]float64) []float64 {
	prices := p.Loads(flow)
	for j, b := range p.Backends {
		prices[j] = b.Price(prices[j])
	}
	return prices
}

// SourceDelays returns the mean delay of each source's requests.
func (p *Problem) SourceDelays(flow [][]float64) []float64 {
	loads, delays := p.Loads(flow), make([]float64, len(flow))
	for i, row := range flow {
		for j, x := range row {
			if x > 0 {
				onRoute, _, _ := p.route(i, j, x)
				delays[i] += ratio(onRoute+x*p.Backends[j].Delay(loads[j]), p.Rate[i])
			}
		}
	}
	return delays
}

// Total returns the objective: the sum of rate times delay over all routes.
func (p *Problem) Total(flow [][]float64) float64 { return floats.Dot(p.Rate, p.SourceDelays(flow)) }

// MeanDelay returns the mean delay of all requests.
func (p *Problem) MeanDelay(flow [][]float64) float64 {
	return ratio(p.Total(flow), floats.Sum(p.Rate))
}

// Costs returns the marginal cost of each route and its backend, or +Inf without a route.
func (p *Problem) Costs(flow [][]float64) [][]float64 {
	prices, costs := p.Prices(flow), Matrix(len(p.Rate), len(p.Backends))
	for i, row := range flow {
		for j, x := range row {
			costs[i][j] = math.Inf(1)
			if p.open(i, j) {
				_, price, _ := p.route(i, j, x)
				costs[i][j] = price + prices[j]
			}
		}
	}
	return costs
}

// Used reports whether a route on which the source sends the rate x counts as used. The solvers
// never produce a rate of exactly 0, so x must exceed a thousandth of the source's total rate.
func (p *Problem) Used(source int, x float64) bool { return x > p.Rate[source]/1000 }

// Wardrop measures how far a flow is from the optimum, for the worst source and relative to
// its cheapest used route. spread is how much more a used route costs; it is 0 at the optimum.
// margin is how much more the cheapest unused route costs; it is not negative at the optimum,
// and +Inf if all routes are used.
func (p *Problem) Wardrop(flow [][]float64) (spread, margin float64) {
	margin = math.Inf(1)
	for i, costs := range p.Costs(flow) {
		minimum := math.Inf(1)
		maximum := 0.0
		unused := math.Inf(1)
		for j, cost := range costs {
			if p.Used(i, flow[i][j]) {
				minimum, maximum = min(minimum, cost), max(maximum, cost)
			} else {
				unused = min(unused, cost)
			}
		}
		if maximum > 0 {
			spread, margin = max(spread, maximum/minimum-1), min(margin, unused/minimum-1)
		}
	}
	return spread, margin
}
