package steer

// Peer returns the plan that another source would compute by [Market] from the view of the last
// [Node.Step], given that source's own newer Rate, Limit and Load. Its routes are those in the
// view.
//
// Sources with the same view solve the same market. So a simulation can step one node and derive
// the plans of all others from it, at a cost per plan that does not grow with their number.
func (n *Node) Peer(index int, own Source) Plan {
	c, a := &n.cluster, &n.allotments
	reported, p := &c.sources[index], newPlan(len(c.backends))
	s, sent := *reported, 0.0
	for j := range p.Load {
		load := sanitize(at(own.Load, j))
		p.Load[j] = max(0, c.load[j]-reported.Load[j]) + load
		sent = sent + load
	}
	p.rank(c.backends, p.Load, s.Delay)
	p.Method = Market
	if !s.followsPrices {
		p.Order = p.Order[:0]
		return p
	}

	s.Rate, s.Limit = max(sanitize(own.Rate), sent), sanitize(own.Limit)
	s.want = a.want(&s)
	urgent := a.urgent(max(0, a.wanted-reported.want) + s.want)
	for _, j := range p.Order {
		all := a.totals[j]
		all.want = max(0, all.want-reported.want) + s.want
		p.Allotment[j] = a.allot(&s, j, all, urgent)
	}

	split := make([]float64, len(c.backends))
	choose(split, c.backends, s.Delay, n.market.price, n.market.softness)
	p.follow(split, n.Explore)
	return p
}
