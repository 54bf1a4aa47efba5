package bucket

import "slices"

// Remains holds the tokens that were left in the buckets of a retired group.
type Remains struct {
	At   int64 // the time of Retire, or slightly later
	of   *Group
	left []int64 // micro-units by bucket; negative if more was spent after At
}

// succession links a retired group to its successor, which receives the cost corrections of
// requests that are still in flight.
type succession struct {
	next *Group
	from []int
}

// follow returns a class's index in the successor, or -1 if it is gone.
func (s *succession) follow(class int) int {
	if class < 0 {
		return -1
	}
	return slices.Index(s.from, class)
}

// Renumbered returns the index of a class in the group's successor, or -1 if it is gone.
func (g *Group) Renumbered(class int) int { return g.successor.Load().follow(class) }

// Inherit initialises a new, unused group with the tokens, debts and counts of a retired one. Class
// k continues the retired class from[k], unless that is -1. steps must come from [Clean].
func (g *Group) Inherit(r Remains, from []int, steps []Step) {
	points := make([]point, len(g.spent))
	carry := func(b int, left int64) {
		points[b].credit = uint64(max(left, 0))
		g.spent[b].used.Store(uint64(max(-left, 0)))
	}
	carry(0, r.left[0])
	for k, old := range from {
		if old >= 0 {
			carry(1+k, r.left[1+old])
			g.inheritCounts(k, r.of, old)
			g.waiters[k] = r.of.waiters[old]
			g.tenantRates[k].inherit(r.of.tenantRates[old])
		}
	}
	if capacity := r.of.capacity.Load(); capacity != nil { // otherwise g would drop the stored tokens before its capacity is set
		g.capacity.Store(renumberedCapacity(capacity, from))
	}
	if w := r.of.written.Load(); w != nil { // otherwise waiting requests would briefly be judged by this node's share
		g.written.Store(w.renumbered(from))
	}
	g.steps = steps
	s := g.chain(points, r.At, steps)
	for b := range g.spent {
		if over := int64(points[b].credit - s.lines[b].cap); over > 0 {
			g.spent[b].used.Add(uint64(over))
		}
	}
	g.seg.Store(s)
	r.of.successor.Store(&succession{g, slices.Clone(from)})
}

func (g *Group) inheritCounts(class int, before *Group, old int) {
	g.corrections[class].inherit(&before.corrections[old])
	to := &g.stripes[class]
	for i := old; i < len(before.stripes); i += 1 << before.shift {
		was := &before.stripes[i]
		to.admitted.Add(was.firstAttempts())
		to.refused.Add(was.refused.Load())
		to.borrowed.Add(was.borrowed.Load())
		to.again.admitted.Add(was.again.admitted.Load())
		to.again.refused.Add(was.again.refused.Load())
	}
}

// Retire lowers the share to zero and removes all tokens.
func (g *Group) Retire(now int64) Remains {
	g.setting.Lock()
	defer g.setting.Unlock()
	left := make([]int64, len(g.spent))
	nothing := Clean(now, nil, g.classes)
	g.steps = nothing
	for {
		s := g.endLeases(now)
		t := max(now, s.t0)
		n := g.chain(s.points(t), t, nothing)
		for b := range left {
			left[b] += g.drain(b, s, n)
		}
		if !g.seg.CompareAndSwap(s, n) {
			continue
		}
		g.changes.Add(1)
		// Subtract the tokens that concurrent decisions spent after t, while segment s was still in
		// force. Any later decision sees that s was replaced, and undoes its own charge.
		for b := range left {
			if late := int64(g.spent[b].used.Load() - n.lines[b].c0); late > 0 {
				left[b] -= late
			}
		}
		g.newest = max(g.newest, now)
		return Remains{t, g, left}
	}
}

// drain atomically removes the tokens that bucket b holds at the start of segment n, so that no
// concurrent decision can spend them.
func (g *Group) drain(b int, s, n *segment) int64 {
	end := n.lines[b].c0
	for {
		u := g.spent[b].used.Load()
		have := int64(end - u)
		if have <= 0 {
			return 0
		}
		if g.spent[b].used.CompareAndSwap(u, end) {
			return min(have, int64(s.lines[b].cap))
		}
	}
}
