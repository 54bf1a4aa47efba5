package steer

import "gonum.org/v1/gonum/floats"

// byLoad is the fraction of a source's weight at a backend that is proportional to its load there.
// The rest is proportional to its total rate, which lets it start to use a new route.
const byLoad = 0.8

// followPrices moves the split towards the best response to the reported loads.
//
// If every source took prices as fixed, all would move to the cheapest backend at once. So a
// source of weight w assumes that a backend's load changes by 1/w times its own change. A
// backend's weights sum to at most 1, so by convexity the sources together minimize an upper
// bound of the total delay, which therefore cannot rise. With rows that are k ticks old, a
// source reacts k+1 times to the same loads, and takes that fraction of the step.
func (n *Node) followPrices() {
	c, p := &n.cluster, &n.plan
	own := c.sources[c.self]
	cheapest, last := p.Order[0], p.Order[len(p.Order)-1]
	fill(n.target, 1, p.Cost[cheapest], p.Cost[last], func(j int, cost float64) float64 {
		if !finite(p.Cost[j]) || own.Rate == 0 {
			return 0
		}
		weight := byLoad*ratio(own.Load[j], c.load[j]) + (1-byLoad)*own.Rate/c.rate
		return n.split[j] + weight*(c.backends[j].LoadAt(cost-own.Delay[j])-c.load[j])/own.Rate
	})
	if floats.Sum(n.target) == 0 {
		n.target[cheapest] = 1
	}
	for j := range n.split {
		n.split[j] = sanitize(n.split[j] + (n.target[j]-n.split[j])/(1+c.stale))
	}
}
