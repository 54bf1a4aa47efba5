package steer

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

// Iterate takes one step of the paper's iteration in place: each source moves the fraction step of
// the way to its best response to the prices. Without Problem.Link the best response is a single
// route and the iteration cycles, which is why nodes use [Price] instead.
func (p *Problem) Iterate(flow [][]float64, prices []float64, step float64) {
	best := make([]float64, len(p.Backends))
	for i, row := range flow {
		p.respond(i, prices, best)
		floats.Scale(1-step, row)
		floats.AddScaled(row, step, best)
	}
}

// SafeStep returns the step below which Iterate converges near the optimum, with prices that
// are stale iterations old. It is 0 for a problem without Link.
//
// Near the optimum an error e follows e' = (1-step)*e - step*gain*(e of stale iterations ago). The
// gains are the eigenvalues of the loads' response to themselves through the prices. In each row of
// that matrix, the magnitudes of the other entries add up to the diagonal entry, so no gain exceeds
// twice the largest diagonal entry.
func (p *Problem) SafeStep(optimum [][]float64, stale int) float64 {
	if p.Link == nil {
		return 0
	}
	response, compliance := make([]float64, len(p.Backends)), make([]float64, len(p.Backends))
	for i, row := range optimum {
		clear(compliance)
		for j, x := range row {
			if p.Used(i, x) {
				_, _, slope := p.route(i, j, x)
				compliance[j] = 1 / slope
			}
		}
		sum := floats.Sum(compliance)
		for j, g := range compliance {
			response[j] += g * (1 - ratio(g, sum))
		}
	}
	gain := 0.0
	for j, load := range p.Loads(optimum) {
		if b := p.Backends[j]; b.up() {
			_, _, slope := b.curve(load)
			gain = max(gain, 2*slope*response[j])
		}
	}
	return min(1, 2*math.Sin(math.Pi/float64(4*stale+2))/(1+gain))
}

// respond writes source i's best response: the rates that minimize its cost at fixed prices.
func (p *Problem) respond(i int, prices, best []float64) {
	clear(best)
	if p.Rate[i] == 0 {
		return
	}
	cheapest := 0
	low := math.Inf(1)
	high := math.Inf(1)
	for j, price := range prices {
		if !p.open(i, j) {
			continue
		}
		low = min(low, p.Delay[i][j]+price)
		if _, full, _ := p.route(i, j, p.Rate[i]); full+price < high {
			cheapest, high = j, full+price
		}
	}
	if p.Link == nil {
		best[cheapest] = p.Rate[i]
		return
	}
	fill(best, p.Rate[i], low, high, func(j int, cost float64) float64 {
		if !p.open(i, j) {
			return 0
		}
		return MM1(p.Link[i][j]).LoadAt(cost - prices[j] - p.Delay[i][j])
	})
}

// Bound returns the value of the dual problem at the given prices, which is a lower bound on the
// Total of every flow.
func (p *Problem) Bound(prices []float64) (bound float64) {
	best := make([]float64, len(p.Backends))
	for i := range p.Rate {
		p.respond(i, prices, best)
		for j, x := range best {
			if x > 0 {
				total, _, _ := p.route(i, j, x)
				bound += total + x*prices[j]
			}
		}
	}
	for j, b := range p.Backends {
		if load := b.LoadAt(prices[j]); load > 0 {
			total, _, _ := b.curve(load)
			bound += total - load*prices[j]
		}
	}
	return bound
}
