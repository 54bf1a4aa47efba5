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

// HoldsPeriod reports whether the group is part of a shared bucket that holds about one period of
// its limit, as for calls to a language model.
func (g *Group) HoldsPeriod() bool {
	r := g.capacity.Load()
	return r != nil && r.Burst == 0
}

// KeepsBucket reports whether the group is part of a shared bucket that holds one burst. Its size
// then does not shrink with its rate, so no proxy may get a bucket for a whole burst.
func (g *Group) KeepsBucket() bool {
	r := g.capacity.Load()
	return r != nil && r.Burst != 0
}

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

// splitAtExpiries splits the steps at each time when bucket capacity borrowed from a peer expires, and
// at each deadline of a request for tokens.
func splitAtExpiries(steps []Step, r *sharedbucket.Capacity, t0 int64) []Step {
	if r == nil {
		return steps
	}
	for _, h := range r.Borrowed {
		steps = splitAt(steps, t0, h.Until)
	}
	for _, deadline := range r.Deadlines {
		steps = splitAt(steps, t0, deadline)
	}
	return steps
}

// splitAt returns steps of which one ends at t, unless t is not after their start t0.
func splitAt(steps []Step, t0, t int64) []Step {
	i := slices.IndexFunc(steps, func(st Step) bool { return st.Until >= t })
	if t <= t0 || i < 0 || steps[i].Until == t {
		return steps
	}
	first := steps[i]
	first.Until = t
	return slices.Insert(slices.Clone(steps), i, first)
}

// borrowed returns the capacity of peers that is usable during the segment.
func (s *segment) borrowed(r *sharedbucket.Capacity) (held int64) {
	for _, h := range r.Borrowed {
		//mutant:capacity-expires set true
		if h.Until > s.t0 {
			held += h.Amount
		}
	}
	return held
}

// sizeForBurst resizes the buckets of a new segment for a shared bucket that holds one burst. Only
// a part of the size follows the rate, so a node that has lent all of its rate keeps tokens for its
// next burst of requests. The classes' sizes may add up to more than the budget's, which alone
// enforces the bound.
func (s *segment) sizeForBurst(r *sharedbucket.Capacity, sh shape, as role, lends []bool) {
	held, budget := s.borrowed(r), &s.lines[0]
	all := max(r.Own, 0) + held + sharedbucket.Amount(int64(budget.rate), sharedbucket.RateDepth(r.Burst))
	if all == 0 && budget.rate == 0 {
		return
	}
	if all >= r.Whole-sharedbucket.Rounding {
		all = max(all, r.Whole)
	}
	var classes uint64
	for k, part := range r.Parts {
		ln := &s.lines[1+k]
		if size := max(part, sharedbucket.Amount(int64(ln.rate), r.Burst)); size+held > 0 || ln.rate > 0 {
			ln.resize(min(size+held, all), sh, as)
			classes++
		}
	}
	as.lends = as.lends && classes > 1
	budget.resize(all, sh, as)
	// A small bucket that lends needs space above its lower half, or it overflows while borrowers are
	// refused.
	for k, lends := range lends {
		if ln := &s.lines[1+k]; lends && ln.cap > 0 {
			ln.cap = max(ln.cap, min(ln.kept+uint64(DeepRequests/2*sh.largest*Unit), budget.cap))
		}
	}
}

// sizeForPeriod resizes the buckets of a new segment for a shared bucket that holds a period. A
// node without a rate stores no tokens.
func (s *segment) sizeForPeriod(r *sharedbucket.Capacity) {
	if s.lines[0].rate <= 0 {
		return
	}
	held, parts := s.borrowed(r), int64(0)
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

// Spendable implements Spendable of sharedbucket.Buckets.
func (v View) Spendable(class int) int64 {
	tokens := max(v.Tokens(class), 0)
	v.lender(class, func(k int, kept int64) bool {
		tokens += max(v.Tokens(k)-kept, 0)
		return false
	})
	return min(tokens, v.Tokens(Budget))
}

// Grantable implements Grantable of sharedbucket.Buckets, for a bucket that holds one burst.
func (v View) Grantable(class int) int64 {
	budget := v.Tokens(Budget)
	tokens := max(min(v.Tokens(class), budget), 0)
	v.lender(class, func(k int, kept int64) bool {
		tokens += max(min(v.Tokens(k), budget-tokens)-kept, 0)
		return false
	})
	return tokens
}

// Withdraw implements Withdraw of sharedbucket.Buckets. If the class has too few tokens, the rest
// comes from the classes that may lend to it.
func (v View) Withdraw(class int, maximum, floor int64) (taken int64) {
	draw := func(k int, kept int64) bool {
		// A class can have more tokens than the budget, which loses some when it lends capacity. So a lender's half
		// is safe only if the budget keeps it too.
		floor := floor
		if k != class && !v.g.HoldsPeriod() {
			floor = max(floor, kept)
		}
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
	if !v.addToBudget(fits) {
		return
	}
	if g.HoldsPeriod() {
		micro = fits
	}
	// The budget's bucket may be full of tokens that overflowed the classes' buckets. The class
	// gets the deposit even so, because it could not spend any of those.
	v.s.lines[1+class].force(&g.spent[1+class], v.dt(), -micro)
	g.changes.Add(1)
}

// addToBudget adds tokens to the budget's bucket, unless a deadline has passed since the view's time.
//
// The process may be paused at any point. A decision after a deadline first advances the segment, and
// then changes the counter. So either the test sees the new segment, or the swap fails, or the tokens
// are added before that decision takes any, and the bucket's size still limits the sum.
func (v View) addToBudget(micro int64) bool {
	ln, used := &v.s.lines[0], &v.g.spent[0].used
	credit := ln.at(v.dt())
	for {
		u := used.Load()
		//mutant:grant-expires set false
		if v.missedDeadline() {
			return false
		}
		tokens := min(int64(credit-u), int64(ln.cap)) + micro
		if used.CompareAndSwap(u, credit-uint64(tokens)) {
			return true
		}
	}
}

// missedDeadline reports whether the buckets have advanced past a deadline that the view's time has
// not reached.
func (v View) missedDeadline() bool {
	r, reached := v.g.capacity.Load(), v.g.seg.Load().t0
	return r != nil && slices.ContainsFunc(r.Deadlines, func(t int64) bool { return v.now < t && t <= reached })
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
	if over > 0 && class >= 0 && g.HoldsPeriod() {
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
