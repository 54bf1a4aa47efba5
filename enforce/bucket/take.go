package bucket

import (
	"math"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// Each bucket consists of a line, which gives its credit as a function of time, and a spentCounter.
// The line belongs to the current segment, an interval of constant rates. Index 0 is the budget,
// and 1+k is class k. A stripe is one core's fast path: it may cache that the bucket is empty, or
// hold a lease of tokens that were charged in advance. recall takes leases back.

// ValidCost reports whether a cost is within 1..MaxCost units.
func ValidCost(cost int64) bool { return uint64(cost-1) < MaxCost }

// BoundCost clamps cost to 0..MaxCost.
func BoundCost(cost int64) int64 { return min(max(cost, 0), MaxCost) }

// Take charges a valid cost to a class, or to a class that lends to it, and to the budget and its
// allowance. It returns the class that paid, or takes nothing and returns the cause. c is a stripe
// of the class.
func (g *Group) Take(c *Stripe, now int64, class int, cost int64) (from int, why cause.Cause) {
	if why := c.CachedRefusal(g, now, cost); why != cause.None {
		return -1, why
	}
	if c.Spend(g, now, cost) {
		return class, cause.None
	}
	return g.TakeSlow(c, now, class, cost)
}

// TakeSlow is the slow path of Take, for a stripe that has neither a cached refusal nor a usable
// lease.
func (g *Group) TakeSlow(c *Stripe, now int64, class int, cost int64) (from int, why cause.Cause) {
	need := uint64(cost * Unit)
	for {
		if !g.allowance.covers(now, cost) {
			return -1, cause.Allowance
		}
		changes := g.changes.Load()
		s := g.at(now)
		v, ln := View{g, s, now}, &s.lines[1+class]
		if ln.lease > 0 && c.refill(g, s, now, class, cost) {
			return class, cause.None
		}
		from := class
		kept := uint64(0)
		dt := v.dt()
		if !ln.has(&g.spent[1+class], dt, need) {
			if g.recall(now, s, 1<<class) {
				continue
			}
			from = v.lender(class, func(k int, kept int64) bool { return v.Has(k, int64(need)+kept) })
			if from < 0 {
				return -1, c.refuseEmpty(v, class, class, cost, changes)
			}
			kept = s.lines[1+from].kept // the budget's bucket must also retain the amount that the lending class may not lend
		}
		if !s.lines[0].has(&g.spent[0], dt, need+kept) {
			if g.recall(now, s, math.MaxUint64) {
				continue
			}
			return -1, c.refuseEmpty(v, class, Budget, cost, changes)
		}
		if !v.pay(from, cost, kept) {
			continue // lost a race
		}
		if ln.possibleLease > ln.lease {
			c.leaseIfBusy(g, s, now, class, cost)
		}
		return from, cause.None
	}
}

// Check returns what Take would, and takes nothing. earlier, if not nil, gives the micro-units
// that the same call will already have taken from a class or from [Budget].
func (v View) Check(class int, cost int64, earlier func(k int) int64) (from int, why cause.Cause) {
	if !v.g.allowance.covers(v.now, cost) {
		return -1, cause.Allowance
	}
	enough := func(k int, kept int64) bool {
		want := cost*Unit + kept
		if earlier != nil {
			want = satAdd(earlier(k), want)
		}
		return want <= capMax && (v.Has(k, want) || v.Tokens(k) >= want) // try Has first, because it does not read other cores' leases
	}
	kept := int64(0)
	if from = v.Payer(class, enough); from < 0 {
		return -1, v.RefusalCause(class, cost)
	}
	if from != class {
		kept = int64(v.s.lines[1+from].kept)
	}
	if !enough(Budget, kept) {
		return -1, v.RefusalCause(Budget, cost)
	}
	return from, cause.None
}

// RefusalCause returns the cause of a refusal by the bucket of class k or of [Budget].
func (v View) RefusalCause(k int, cost int64) cause.Cause {
	switch ln := &v.s.lines[1+k]; {
	case ln.rate == 0 && ln.cap == 0:
		return cause.NoShare
	case uint64(cost*Unit) > ln.cap && cost*Unit > v.g.largestBucket(k):
		return cause.TooLarge
	case k == Budget:
		return cause.Budget
	}
	return cause.Class
}

// Payer returns the class itself if it can pay, else a class that can lend to it, else -1. The
// callback can(k, kept) reports whether class k could pay for the request and still have at least
// kept micro-units left.
func (v View) Payer(class int, can func(k int, kept int64) bool) int {
	if can(class, 0) {
		return class
	}
	return v.lender(class, can)
}

// lender returns the lowest-priority class that can pay for the request and still keep its bucket
// at least half full, or -1. Because of that half, an idle class that becomes busy immediately has half its
// burst and its entire rate, and no lent tokens have to be taken back.
func (v View) lender(class int, can func(k int, kept int64) bool) int {
	g := v.g
	if g.borrows == nil || !g.borrows[class] {
		return -1
	}
	for k := g.classes - 1; k >= 0; k-- {
		if k != class && g.lends[k] && v.s.t0+v.dt() > g.lendsAfter[k].Load() && g.waiters[k].claim.Load() == nil && can(k, v.keptFrom(k, class)) {
			return k
		}
	}
	return -1
}

// keptFrom returns the micro-units that a lender keeps from a borrower. The upper half of the bucket
// is divided among the borrowers by rank, so that a higher class finds tokens where a lower one finds
// none. Even the lowest class may take the top pairRequests requests: a bucket that lent only when it
// was full would overflow between two requests. Without the ranks, a flood in a low class would take
// the tokens that a higher class should borrow.
func (v View) keptFrom(lender, borrower int) int64 {
	ln, rank := &v.s.lines[1+lender], int64(borrower)
	if lender < borrower {
		rank--
	}
	if rank == 0 {
		return int64(ln.kept)
	}
	upper := int64(ln.cap) - int64(ln.kept)
	return int64(ln.kept) + max(min(upper/int64(v.g.classes-1)*rank, upper-pairRequests*v.g.shape.largest*Unit), 0)
}

// SuspendLending stops a class from lending tokens to other classes until the given time.
func (g *Group) SuspendLending(class int, until int64) { g.lendsAfter[class].Store(until) }

// Borrow charges a lender that [View.Payer] has chosen, and the budget, or neither.
func (v View) Borrow(from int, cost int64) bool { return v.pay(from, cost, v.s.lines[1+from].kept) }

// pay charges a class, the budget and the allowance, or none of them. Both buckets must retain kept
// micro-units.
func (v View) pay(from int, cost int64, kept uint64) bool {
	g := v.g
	need := uint64(cost * Unit)
	dt := v.dt()
	if !take(&g.spent[1+from].used, &v.s.lines[1+from], dt, need, kept) {
		return false
	}
	if !take(&g.spent[0].used, &v.s.lines[0], dt, need, kept) {
		g.untake(1+from, need)
		return false
	}
	// If the node's share changed in the meantime, undo the charge, because the rate that the node
	// gave up may already be lent to a peer.
	if g.seg.Load() != v.s || !g.allowance.take(v.now, cost) {
		g.giveBack(from, cost)
		return false
	}
	return true
}

// take spends need micro-units of a bucket if it holds that much above reserve.
func take(used *atomic.Uint64, ln *line, dt int64, need, reserve uint64) bool {
	c := ln.at(dt)
	floor := c - ln.cap
	for {
		u := used.Load()
		v := u
		if int64(floor-v) > 0 {
			v = floor // discard the credit that overflowed the bucket
		}
		v += need
		if int64(c-reserve-v) < 0 {
			return false
		}
		if used.CompareAndSwap(u, v) {
			return true
		}
	}
}

// has reports whether a bucket contains need micro-units.
func (ln *line) has(c *spentCounter, dt int64, need uint64) bool {
	v := ln.at(dt)
	if u := c.used.Load(); int64(v-ln.cap-u) <= 0 {
		return int64(v-need-u) >= 0
	}
	return need <= ln.cap
}

func (g *Group) untake(b int, need uint64) {
	g.spent[b].used.Add(-need)
	g.changes.Add(1)
}

// giveBack returns units to a class and the budget.
func (g *Group) giveBack(class int, units int64) {
	g.spent[1+class].used.Add(-uint64(units * Unit))
	g.untake(0, uint64(units*Unit))
}

// Refund undoes a Take that was paid by the class from. Counts do not change.
func (g *Group) Refund(from int, cost int64) {
	g.giveBack(from, cost)
	g.allowance.add(untimed, cost)
}

// Adjust changes a request's charge by delta units. class is the request's class, and from is the
// class that paid. Adjust may overdraw the buckets. If the group has been replaced, its successor
// is adjusted instead.
func (g *Group) Adjust(now int64, class, from int, delta int64) { g.Settle(now, class, from, delta, 0) }

// Settle is Adjust for a request that has already paid part of delta through [View.PayAhead]. ahead
// is that part, in units.
func (g *Group) Settle(now int64, class, from int, delta, ahead int64) {
	for s := g.successor.Load(); s != nil; s = g.successor.Load() {
		g = s.next
		class = s.follow(class)
		from = s.follow(from)
	}
	s := g.at(now)
	dt := max(now-s.t0, 0)
	owed := (delta - ahead) * Unit
	left := s.lines[0].force(&g.spent[0], dt, owed)
	g.spill(from, left-int64(s.lines[0].cap))
	if from >= 0 {
		left = min(left, s.lines[1+from].force(&g.spent[1+from], dt, owed))
	}
	if owed < 0 {
		g.changes.Add(1)
	} else if left < 0 {
		g.recall(now, s, math.MaxUint64) // otherwise the cores would keep admitting from their leases
	}
	g.allowance.add(now, -delta)
	if class >= 0 {
		g.corrections[class].sum.Add(delta)
		g.Notify()
	}
}

// Forfeit takes units from a class and from the budget, even if that overdraws them. It updates no
// counters.
func (g *Group) Forfeit(now int64, class int, units int64) {
	s := g.at(now)
	for _, b := range [...]int{0, 1 + class} {
		s.lines[b].force(&g.spent[b], max(now-s.t0, 0), BoundCost(units)*Unit)
	}
}

// force takes micro-units from a bucket even if that overdraws it, and returns the resulting token
// count.
func (ln *line) force(c *spentCounter, dt, micro int64) int64 {
	credit := ln.at(dt)
	for {
		u := c.used.Load()
		left := max(min(int64(credit-u), int64(ln.cap))-micro, -gainMax)
		if c.used.CompareAndSwap(u, credit-uint64(left)) {
			return left
		}
	}
}
