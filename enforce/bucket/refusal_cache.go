package bucket

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// To make refusals as cheap as admissions, each per-core stripe caches the time until which its
// class is certain to be empty. The cache is valid as long as tokens accrue only with time. Every
// refund and change of share increments Group.changes, which invalidates the cache.

// emptyPeriod is a cached refusal. A writer must hold Stripe.filling, and sets the field at to 0
// while it updates the other fields.
type emptyPeriod struct {
	until   atomic.Int64  // the earliest time at which there may be a token
	maximum atomic.Uint64 // packed as cost<<8 | cause: the highest cost to which the refusal applies, and its cause
	at      atomic.Uint64 // the value of Group.changes when the entry was computed
}

// emptyPeriodMin is the shortest period without tokens that is worth caching, in nanoseconds.
const emptyPeriodMin = 200

// CachedRefusal returns the cause of a cached refusal that still applies, or None. It may be called
// before the core's leased tokens are tried, because no lease has tokens while the class is empty.
//
// c.at must be read first. If a newer entry then overwrites the other fields, the result is still
// valid.
func (c *Stripe) CachedRefusal(g *Group, now, cost int64) cause.Cause {
	if c.at.Load() != g.changes.Load() || now >= c.until.Load() {
		return cause.None
	}
	maximum := c.maximum.Load()
	if uint64(cost-1) >= maximum>>8 {
		return cause.None
	}
	return cause.Cause(maximum)
}

// refuseEmpty returns and caches the cause of a refusal. k is the bucket that lacked tokens: the
// request's class or [Budget]. changes is the value of Group.changes from before the buckets were
// read.
func (c *Stripe) refuseEmpty(v View, class, k int, cost int64, changes uint64) cause.Cause {
	why, maximum := v.RefusalCause(k, cost), int64(v.s.lines[1+k].cap)/Unit
	switch why {
	case cause.TooLarge:
		return why
	case cause.NoShare:
		maximum = MaxCost
	case cause.Budget:
		maximum = cost // a higher cost might be refused by the class, with a different cause
	}
	until := v.unitAt(k, 0)
	if g := v.g; k == class && g.borrows != nil && g.borrows[class] {
		for other, lends := range g.lends {
			if lends && other != class {
				until = min(until, v.unitAt(other, uint64(v.keptFrom(other, class))))
			}
		}
	}
	d := &c.emptyPeriod
	if until > v.now+emptyPeriodMin && c.filling.CompareAndSwap(false, true) {
		d.at.Store(0)
		d.until.Store(until)
		d.maximum.Store(uint64(maximum)<<8 | uint64(why))
		d.at.Store(changes)
		c.filling.Store(false)
	}
	return why
}

// unitAt returns a lower bound on the time at which class k's bucket holds a whole unit more than
// kept micro-units.
func (v View) unitAt(k int, kept uint64) int64 {
	mult, lack := v.s.lines[1+k].mult, Unit+int64(kept)-v.Tokens(k)
	switch {
	case lack <= 0:
		return v.now
	case mult == 0:
		return v.s.until
	}
	// Subtract one micro-unit, because a fraction of it may already have accrued.
	return min(satAdd(v.s.t0+v.dt(), timeFor(lack-1, mult)), v.s.until)
}
