package bucket

import (
	"sync/atomic"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// Watch implements Watch of sharedbucket.Buckets. It fails while tokens are leased to cores, because
// [Stripe.Pay] counts without calling Notify. Leases begin only with a decision that calls it.
func (g *Group) Watch(s *sharedbucket.Signal) bool {
	g.signal.Store(s)
	for _, w := range g.waiters {
		w.signal.Store(s)
	}
	return g.seg.Load().leased == 0
}

// Notify must be called after every change to a value from which demand is measured. The control
// loop does not read those values while the budget sleeps, or its readings are deferred.
func (g *Group) Notify() {
	if s := g.signal.Load(); s != nil { // checked here, so that a busy limiter makes no call
		s.Raise()
	}
}

// CountAdmitted counts admitted units. again means that the units were already counted as demand.
// borrowed means that another class's tokens paid for them.
func (c *Stripe) CountAdmitted(g *Group, cost int64, again, borrowed bool) {
	if again {
		c.again.admitted.Add(cost)
	} else {
		c.admitted.Add(cost)
	}
	if borrowed {
		c.borrowed.Add(cost)
	}
	g.Notify()
}

// CountRefused counts refused units. again means that they already counted as demand.
func (c *Stripe) CountRefused(g *Group, cost int64, again bool) {
	if again {
		c.again.refused.Add(cost)
	} else {
		c.refused.Add(cost)
	}
	g.Notify()
}

// Report counts the units that an external proxy admitted and refused, and charges the admitted
// units to the allowance.
func (g *Group) Report(class int, admitted, refused int64) {
	c := g.Stripe(class)
	c.admitted.Add(admitted)
	c.refused.Add(refused)
	g.Notify()
	g.allowance.add(untimed, -admitted)
	if refused > 0 {
		g.allowance.covers(untimed, 1) // records a refusal, so that an empty allowance balance is refilled
	}
}

// Counts is enforce.Counts without the units refused by tenants' own limits.
type Counts struct{ Offered, Admitted, Refused, Borrowed, Retries int64 }

// Counts returns the counters of a class. None of them ever decreases.
func (g *Group) Counts(class int) Counts {
	n, c := g.Exact(class), &g.corrections[class]
	n.Offered, n.Admitted = Raise(&c.offered, n.Offered), Raise(&c.admitted, n.Admitted)
	return n
}

// Exact is like Counts, but its counters decrease when Adjust refunds units.
func (g *Group) Exact(class int) Counts {
	sum := g.corrections[class].sum.Load()
	n := Counts{Offered: sum, Admitted: sum}
	for i := class; i < len(g.stripes); i += 1 << g.shift {
		c := &g.stripes[i]
		adm := c.firstAttempts()
		ref := c.refused.Load()
		admAgain := c.again.admitted.Load()
		refAgain := c.again.refused.Load()
		n.Offered += adm + ref
		n.Admitted += adm + admAgain
		n.Refused += ref + refAgain
		n.Retries += admAgain + refAgain
		n.Borrowed += c.borrowed.Load()
	}
	return n
}

// FirstAdmitted returns the units that a class has admitted, excluding corrections by Adjust.
func (g *Group) FirstAdmitted(class int) (sum int64) {
	for i := class; i < len(g.stripes); i += 1 << g.shift {
		sum += g.stripes[i].firstAttempts() + g.stripes[i].again.admitted.Load()
	}
	return sum
}

// correction is the sum of a class's cost adjustments. Counts includes this sum, but its counters
// must never decrease. So after a refund, Counts keeps reporting its previous maximum until later
// work exceeds that maximum.
type correction struct {
	sum               atomic.Int64
	offered, admitted atomic.Int64 // the highest values that Counts has reported
	spilled           atomic.Int64 // micro-units; see Group.spill
}

func (c *correction) inherit(old *correction) {
	c.sum.Store(old.sum.Load())
	c.offered.Store(old.offered.Load())
	c.admitted.Store(old.admitted.Load())
}

// Raise makes highest at least n, allowing for wraparound, and returns it.
func Raise(highest *atomic.Int64, n int64) int64 {
	for {
		was := highest.Load()
		if n-was <= 0 {
			return was
		}
		if highest.CompareAndSwap(was, n) {
			return n
		}
	}
}
