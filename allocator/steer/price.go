package steer

import "gonum.org/v1/gonum/floats"

// byLoad is the fraction of a source's weight at a backend (see followPrices) that is proportional
// to the source's load on that backend. The rest of the weight is proportional to the source's
// total rate, so that a source with no load on a backend can still start to use it.
const byLoad = 0.8

// followPrices moves this node's traffic split towards its best response to the reported backend
// loads.
//
// If every source took the backends' prices as fixed, all would move to the cheapest backend at
// once. So each source has a weight w at each backend, and assumes that the backend's load changes
// by 1/w times the source's own change. The weights at a backend sum to at most 1. By convexity,
// the sources together then minimize an upper bound of the total delay, so the total delay cannot
// rise.
//
// If the reports are k ticks old, a source reacts k+1 times to the same loads, so it takes only
// 1/(k+1) of the step each time.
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
