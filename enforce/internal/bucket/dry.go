package bucket

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// To make refusals as cheap as admissions, a stripe caches until when its class is sure to
// be empty. That is valid while tokens come only with time. Every refund and change of
// share increments Group.changes, which invalidates the cache.

// emptyPeriod is a cached refusal. It is written with Stripe.filling held; at is 0 meanwhile.
type emptyPeriod struct {
	until   atomic.Int64  // the earliest time at which there may be a token
	maximum atomic.Uint64 // the highest cost that it applies to << 8 | its cause
	at      atomic.Uint64 // Group.changes when it was worked out
}

// emptyPeriodMin is the shortest dry period worth caching, in nanoseconds.
const emptyPeriodMin = 200

// CachedRefusal returns the cached cause to refuse, or None if there is none. It may run before
// the lease is tried, because no lease has tokens during a dry period.
//
// c.at must be read first. If a newer dry period then overwrites the other fields, its
// answer is valid too.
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

// refuseEmpty returns and caches the cause of a refusal by k, the request's class or [Budget].
// changes is the value of Group.changes from before the buckets were read.
func (c *Stripe) refuseEmpty(v View, class, k int, cost int64, changes uint64) cause.Cause {
	why, maximum := v.RefusalCause(k, cost), int64(v.s.lines[1+k].cap)/Unit
	switch why {
	case cause.TooLarge:
		return why
	case cause.NoShare:
		maximum = MaxCost
	case cause.Budget:
		maximum = cost // a higher one might be refused by the class
	}
	until := v.unitAt(k, 0)
	if g := v.g; k == class && g.borrows != nil && g.borrows[class] {
		for other, lends := range g.lends {
			if lends && other != class {
				until = min(until, v.unitAt(other, v.s.lines[1+other].kept))
			}
		}
	}
	if d := &c.emptyPeriod; until > v.now+emptyPeriodMin && c.filling.CompareAndSwap(false, true) {
		d.at.Store(0)
		d.until.Store(until)
		d.maximum.Store(uint64(maximum)<<8 | uint64(why))
		d.at.Store(changes)
		c.filling.Store(false)
	}
	return why
}

// unitAt returns a time before which class k has no whole unit above kept.
func (v View) unitAt(k int, kept uint64) int64 {
	mult, lack := v.s.lines[1+k].mult, Unit+int64(kept)-v.Tokens(k)
	switch {
	case lack <= 0:
		return v.now
	case mult == 0:
		return v.s.until
	}
	// The fraction of a micro-unit may be there already.
	return min(satAdd(v.s.t0+v.dt(), timeFor(lack-1, mult)), v.s.until)
}
