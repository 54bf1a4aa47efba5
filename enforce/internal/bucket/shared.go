package bucket

import (
	"math"
	"slices"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// With a shared bucket (one token bucket divided among the nodes), a node's bucket size is a
// capacity assigned to the node, instead of rate x burst. Package internal/sharedbucket
// keeps the sum of all nodes' capacities within the limit, and moves tokens between the nodes.

// Shared reports whether the group is part of a shared bucket, and so is sized by an assigned
// capacity.
func (g *Group) Shared() bool { return g.capacity.Load() != nil }

// SetCapacity implements SetRoom of sharedbucket.Buckets.
func (g *Group) SetCapacity(now int64, r *sharedbucket.Capacity) {
	g.setting.Lock()
	defer g.setting.Unlock()
	g.capacity.Store(r)
	g.install(now, Clean(now, g.steps, g.classes))
}

// renumberedCapacity returns a copy of r in which class k has the capacity of the former class
// from[k].
func renumberedCapacity(r *sharedbucket.Capacity, from []int) *sharedbucket.Capacity {
	next := *r
	next.Parts = make([]int64, len(from))
	for k, old := range from {
		if old >= 0 {
			next.Parts[k] = r.Parts[old]
		}
	}
	return &next
}

// splitAtBorrowedExpiry splits the steps at each time when bucket capacity borrowed from a peer
// expires.
func splitAtBorrowedExpiry(steps []Step, r *sharedbucket.Capacity, t0 int64) []Step {
	if r == nil {
		return steps
	}
	for _, h := range r.Borrowed {
		i := slices.IndexFunc(steps, func(st Step) bool { return st.Until >= h.Until })
		if h.Until > t0 && i >= 0 && steps[i].Until > h.Until {
			first := steps[i]
			first.Until = h.Until
			steps = slices.Insert(slices.Clone(steps), i, first)
		}
	}
	return steps
}

// sizeByCapacity sizes the buckets of a new segment from the node's shared-bucket capacity. A node
// without a rate stores no tokens.
func (s *segment) sizeByCapacity(r *sharedbucket.Capacity) {
	if r == nil || s.lines[0].rate <= 0 {
		return
	}
	var held, parts int64
	for _, h := range r.Borrowed {
		//mutant:room-expires set true
		if h.Until > s.t0 {
			held += h.Amount
		}
	}
	for _, part := range r.Parts {
		parts += part
	}
	all := min(max(r.Own+held, r.MinSize), capMax)
	for b := range s.lines {
		ln, size := &s.lines[b], all
		if b > 0 {
			byRate := wide.MulDiv(parts, int64(ln.rate), int64(s.lines[0].rate), parts)
			size = min(max(max(r.Parts[b-1], byRate)+held, r.MinSize), all)
		}
		ln.cap, ln.kept = uint64(size), uint64(size-size/2)
	}
}

// Cap returns the size of the bucket of class k, or of [Budget].
func (v View) Cap(k int) int64 { return int64(v.s.lines[1+k].cap) }

// Withdraw implements Withdraw of sharedbucket.Buckets. If the class has too few tokens, the rest
// comes from the classes that may lend to it.
func (v View) Withdraw(class int, maximum, floor int64) (taken int64) {
	draw := func(k int, kept int64) bool {
		if n := min(maximum-taken, v.Tokens(k)-kept, v.Tokens(Budget)-floor); n > 0 && v.draw(k, n, kept, floor) {
			taken += n
		}
		return taken == maximum
	}
	if !draw(class, min(wide.MulDiv(floor, v.Cap(class), v.Cap(Budget), floor), floor)) {
		v.lender(class, draw)
	}
	return taken
}

// draw takes micro-units from both class k and the budget, or from neither. The class must retain
// kept, and the budget budgetKept.
func (v View) draw(k int, micro, kept, budgetKept int64) bool {
	g := v.g
	if !take(&g.spent[1+k].used, &v.s.lines[1+k], v.dt(), uint64(micro), uint64(kept)) {
		return false
	}
	if !take(&g.spent[0].used, &v.s.lines[0], v.dt(), uint64(micro), uint64(budgetKept)) {
		g.untake(1+k, uint64(micro))
		return false
	}
	return true
}

// Deposit implements Deposit of sharedbucket.Buckets.
func (v View) Deposit(class int, micro int64) {
	g := v.g
	fits := min(micro, max(v.Cap(Budget)-v.Tokens(Budget), 0))
	v.s.lines[1+class].force(&g.spent[1+class], v.dt(), -fits)
	v.s.lines[0].force(&g.spent[0], v.dt(), -fits)
	g.changes.Add(1)
}

// PayAhead charges cost as Take does, and also takes a further amount, ahead units, from the
// buckets of class k and of the budget. Both buckets must retain kept micro-units. It takes all or
// nothing.
func (v View) PayAhead(k int, cost, ahead, kept int64) bool {
	if ahead > 0 && !v.draw(k, ahead*Unit, kept+cost*Unit, kept+cost*Unit) {
		return false
	}
	if v.pay(k, cost, uint64(kept)) {
		return true
	}
	v.g.ReturnAhead(k, ahead)
	return false
}

// ReturnAhead refunds the units that PayAhead prepaid.
func (g *Group) ReturnAhead(k int, ahead int64) {
	if ahead > 0 {
		g.giveBack(k, ahead)
	}
}

// spill records the part of a refund that overflowed the budget's shared bucket, so that it can be
// offered to peers. The bucket itself drops those tokens.
func (g *Group) spill(class int, over int64) {
	if over > 0 && class >= 0 && g.Shared() {
		if n := &g.corrections[class].spilled; n.Load() < math.MaxInt64/2 {
			n.Add(over)
		}
	}
}

// Spilled implements Spilled of sharedbucket.Buckets.
func (g *Group) Spilled(class int) int64 { return g.corrections[class].spilled.Swap(0) }

// Covers reports whether the allowance has enough units left for cost.
func (v View) Covers(cost int64) bool { return v.g.allowance.covers(v.now, cost) }

// Leased reports whether some tokens are leased to individual cores.
func (v View) Leased() bool { return v.s.leased != 0 }
