package steer

import (
	"fmt"

	"gonum.org/v1/gonum/floats"
)

// Solution is an assignment of traffic to routes, with bounds on its quality: the minimum possible
// total delay lies between Bound and Total.
type Solution struct {
	Flow         [][]float64
	Total, Bound float64
}

// Gap returns an upper bound on the solution's distance from the optimum, relative to its total.
func (s Solution) Gap() float64 { return max(0, ratio(s.Total-s.Bound, s.Total)) }

// Optimum aims for a relative gap of wantedGap, and accepts acceptedGap where rounding prevents
// that.
const wantedGap, acceptedGap = 1e-10, 1e-6

// Optimum returns the flow of least total delay, by Newton's method with a logarithmic barrier.
// Rates above the capacities are no error: the flow then overloads backends beyond the Knee.
func (p *Problem) Optimum() (Solution, error) {
	if err := p.Validate(); err != nil {
		return Solution{}, err
	}
	sources, backends := len(p.Rate), len(p.Backends)
	b := barrier{
		Problem: p, flow: p.ByCapacity(), move: Matrix(sources, backends),
		gradient: Matrix(sources, backends), compliance: Matrix(sources, backends),
		system: make([]float64, backends*backends), shift: make([]float64, backends),
	}
	s := Solution{Flow: b.flow, Total: p.Total(b.flow)}
	b.weight = s.Total / float64(sources*backends)
	if s.Total == 0 {
		return s, nil
	}
	// The duality gap (Total minus Bound) can be tiny while the routes' marginal costs still
	// differ, so always run at least ten rounds.
	for round := 0; round < 10 || round < 20 && s.Gap() > wantedGap; round++ {
		// Use the previous barrier weight for the curvature of the first Newton step, so that the
		// step follows the central path.
		curved := b.weight
		b.weight /= 10
		for step := 0; step < 100 && b.direction(curved) && b.advance(); step++ {
			curved = b.weight
		}
		s.Total, s.Bound = p.Total(b.flow), max(s.Bound, p.Bound(p.Prices(b.flow)))
	}
	if !(s.Gap() <= acceptedGap) {
		return s, fmt.Errorf("steer: the optimum is only known to be between %g and %g", s.Bound, s.Total)
	}
	return s, nil
}

// barrier minimizes Total - weight * (the sum of log x) over the routes with a rate x above 0.
type barrier struct {
	*Problem
	weight     float64
	flow, move [][]float64
	// compliance is the inverse of each route's curvature.
	gradient, compliance [][]float64
	// Sources interact only through prices, so a Newton step solves a linear system for the change
	// in prices.
	system, shift []float64
}

// direction sets move to the Newton step that keeps each source's rate.
func (b *barrier) direction(curved float64) bool {
	n, prices := len(b.Backends), b.Prices(b.flow)
	clear(b.system)
	clear(b.shift)
	for j, load := range b.Loads(b.flow) {
		b.system[j*n+j] = 1
		if backend := b.Backends[j]; backend.up() {
			_, _, slope := backend.curve(load)
			b.system[j*n+j] = 1 / slope
		}
	}
	for i, row := range b.flow {
		gradient, compliance := b.gradient[i], b.compliance[i]
		for j, x := range row {
			if x > 0 {
				_, price, slope := b.route(i, j, x)
				gradient[j] = price + prices[j] - b.weight/x
				compliance[j] = 1 / (slope + curved/(x*x))
			}
		}
		// Only the differences between gradients matter, so shift them towards zero. Small numbers,
		// and summing over pairs of routes, keep a huge compliance (inverse curvature) from
		// amplifying a rounding error.
		floats.AddConst(-gradient[floats.MaxIdx(compliance)], gradient)
		sum := floats.Sum(compliance)
		for j := range n {
			own := ratio(compliance[j], sum)
			for k := j + 1; k < n; k++ {
				pair := own * compliance[k]
				b.system[j*n+j] += pair
				b.system[k*n+k] += pair
				b.system[j*n+k] -= pair
				b.shift[j] -= pair * (gradient[j] - gradient[k])
				b.shift[k] += pair * (gradient[j] - gradient[k])
			}
		}
	}
	if !solveLinear(b.system, b.shift) {
		return false
	}
	for i, move := range b.move {
		compliance := b.compliance[i]
		floats.AddTo(move, b.gradient[i], b.shift)
		floats.AddConst(-move[floats.MaxIdx(compliance)], move)
		mean := ratio(floats.Dot(move, compliance), floats.Sum(compliance))
		for j := range move {
			move[j] = compliance[j] * (mean - move[j])
		}
	}
	return true
}

// advance does a line search along the Newton direction, moves the flow by the resulting step, and
// reports whether another step is worthwhile. The search compares the objective's slopes rather
// than its values, because near the optimum the values differ by less than their rounding error.
func (b *barrier) advance() bool {
	length, fall := 1.0, 0.0
	for i, row := range b.flow {
		fall -= floats.Dot(b.gradient[i], b.move[i])
		for j, x := range row {
			if move := b.move[i][j]; move < 0 {
				length = min(length, -0.99*x/move)
			}
		}
	}
	for ; b.slope(length) > fall/2; length /= 2 {
		if length < 1e-12 {
			return false
		}
	}
	for i, row := range b.flow {
		floats.AddScaled(row, length, b.move[i])
		scaleTo(b.Rate[i], row)
	}
	return fall > b.weight/10
}

// slope returns the objective's derivative along move, at a distance from the flow.
func (b *barrier) slope(length float64) (slope float64) {
	loads := b.Loads(b.flow)
	for j, move := range b.Loads(b.move) {
		if move != 0 {
			slope += move * b.Backends[j].Price(loads[j]+length*move)
		}
	}
	for i, row := range b.flow {
		for j, x := range row {
			if x > 0 {
				x += length * b.move[i][j]
				_, price, _ := b.route(i, j, x)
				slope += b.move[i][j] * (price - b.weight/x)
			}
		}
	}
	return slope
}
