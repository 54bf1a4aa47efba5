package demo

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

// cells is an amount for each class and node: [class][node].
type cells [][]float64

func newCells(classes, nodes int) cells {
	c := make(cells, classes)
	for k := range c {
		c[k] = make([]float64, nodes)
	}
	return c
}

// references computes, as a baseline for the demo's results, how many requests of each class two
// reference limiters would serve from the same arrivals. It works in time steps (bins), and both
// limiters start with full buckets.
//
// The static split models nodes that never communicate. Each cell (a class at a node) has a token
// bucket with its base share as the rate and the demo's burst.
//
// The ideal limiter sees all arrivals of a bin at once and has the entire limit in one bucket. If
// the tokens do not suffice for all arrivals, it splits them as the pool-first rule does: every
// cell keeps as much of its base share as it needs, and the rest forms one pool that the classes
// use in order of priority.
type references struct {
	plan   *plan
	tokens cells   // of the static split
	pool   float64 // tokens of the ideal limiter
}

func newReferences(p *plan) *references {
	r := &references{plan: p, tokens: newCells(len(p.classes), len(p.nodes))}
	r.pool = float64(p.limit) * p.burst.Seconds()
	for k := range p.classes {
		for i := range p.nodes {
			r.tokens[k][i] = p.base(k, i) * p.burst.Seconds()
		}
	}
	return r
}

// step returns the requests that each reference limiter serves, by class, in a time step of the
// given length. offered must exclude the requests that failed before any node decided them.
func (r *references) step(offered cells, seconds float64) (static, ideal []float64) {
	return r.static(offered, seconds), r.ideal(offered, seconds)
}

func (r *references) static(offered cells, seconds float64) []float64 {
	served := make([]float64, len(offered))
	for k := range offered {
		for i, d := range offered[k] {
			have := r.tokens[k][i] + r.plan.base(k, i)*seconds
			s := math.Min(d, have)
			served[k] += s
			r.tokens[k][i] = math.Min(have-s, r.plan.base(k, i)*r.plan.burst.Seconds())
		}
	}
	return served
}

func (r *references) ideal(offered cells, seconds float64) []float64 {
	limit := float64(r.plan.limit)
	have := r.pool + limit*seconds
	served := make([]float64, len(offered))
	left := have
	for k := range offered { // each class at each node is first served from its own base share
		for i, d := range offered[k] {
			served[k] += math.Min(d, r.plan.base(k, i)*have/limit)
		}
		left -= served[k]
	}
	for k := range offered { // the remaining tokens go to the classes in order of priority
		more := math.Min(floats.Sum(offered[k])-served[k], math.Max(left, 0))
		served[k] += more
		left -= more
	}
	r.pool = math.Min(math.Max(left, 0), limit*r.plan.burst.Seconds())
	return served
}
