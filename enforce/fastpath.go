package enforce

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// This file has the fast paths. A request that has no tenant and is not a retry goes straight to
// the buckets, and a tenant with plenty of tokens is admitted immediately. All other requests take
// the general path in ticket.go.

// Verdict is the outcome of one decision.
type Verdict struct {
	OK     bool   // the request may proceed
	Reason Reason // Admitted, or the reason for refusal; in shadow mode OK can be true with a reason
	From   int8   // the class whose tokens paid, -1 when nothing was charged
	Cause  Cause  // Reason in more detail
}

// refusal returns the verdict on a request for which nothing was charged.
func (l *Limiter) refusal(why cause.Cause) Verdict {
	return Verdict{l.shadow, Reason(why.Reason()), -1, why}
}

// Verdict returns the ticket's outcome.
func (t *Ticket) Verdict() Verdict { return Verdict{t.OK(), Reason(t.why.Reason()), t.from, t.why} }

// Prepaid admits a request without reading the clock, using tokens that were set aside in advance
// for this CPU core. False is not a refusal: call Decide next. Prepaid always returns false unless
// LimiterConfig.CoarseClock is set.
func (l *Limiter) Prepaid(class int, cost int64) bool {
	return l.coarse && l.buckets.Prepaid(class, cost)
}

// Decide admits or refuses one request of the given class and cost (1..MaxCost units). It charges
// both class and budget, or neither. A cost below 1 is refused and not counted.
//
// If now is stale, the request can use only the unspent tokens that existed at the later of two
// times: now, and the start of the current rates. So a goroutine that pauses after reading the
// clock neither gains nor loses tokens.
func (l *Limiter) Decide(now int64, class int, cost int64) Verdict {
	if !l.Has(class) || l.fair>>(class&63)&1 != 0 || !bucket.ValidCost(cost) {
		return l.byTicket(now, &Request{Class: class, Cost: cost})
	}
	core := bucket.ProcPin()
	bucket.ProcUnpin()
	g := l.buckets
	c := g.StripeOf(core, class)
	from, why := class, c.CachedRefusal(g, now, cost)
	if why == cause.None {
		if c.Admit(g, now, cost) {
			return Verdict{OK: true, From: int8(class)}
		}
		from, why = g.TakeSlow(c, now, class, cost)
	}
	if why != cause.None {
		if g.HoldsPeriod() && why != cause.Allowance {
			l.deficits[class].record(now, cost*bucket.Unit)
		}
		why = l.attributeToOrigin(now, why)
		// This order is faster: the memory loads in recordRefusal would have to wait for the atomic
		// add in CountRefused if they came after it.
		l.recordRefusal(now, class, why)
		c.CountRefused(g, cost, false)
		return l.refusal(why)
	}
	c.CountAdmitted(g, cost, false, from != class)
	return Verdict{OK: true, From: int8(from)}
}

// DecideRequest is Decide for a request that may have a tenant or a client. Tenant, class and
// budget are charged, or none of them. p, if not nil, caches the location of the tenant's bucket.
func (l *Limiter) DecideRequest(now int64, r *Request, p *keyed.Place) Verdict {
	switch table := l.Tenants(r.Class); {
	case table == nil && !l.tracksRetries(r): // only the class and the cost matter
		return l.Decide(now, r.Class, r.Cost)
	case table == nil:
		c, m := l.buckets.Stripe(r.Class), l.repeats.Find(now, l.repeatKey(r))
		if m.Impatient() {
			if why := l.cachedRefusal(c, now, r, true); why != cause.None {
				why = l.attributeToOrigin(now, why)
				c.CountRefused(l.buckets, r.Cost, true)
				l.recordRefusal(now, r.Class, why)
				return l.refusal(why)
			}
		} else if !m.Known() && c.Admit(l.buckets, now, r.Cost) {
			return Verdict{OK: true, From: int8(r.Class)}
		}
	case r.Client != 0:
	case table.Fair() != nil:
		if table.Fair().Try(now, r) {
			return Verdict{OK: true, From: int8(r.Class)}
		}
	case r.Tenant == 0:
		return l.Decide(now, r.Class, r.Cost)
	case table.Try(now, r.Cost, r.Tenant, p):
		return Verdict{OK: true, From: int8(r.Class)}
	}
	return l.byTicket(now, r)
}

// tracksRetries reports whether early retries of r can be recognized, which needs a client identity.
func (l *Limiter) tracksRetries(r *Request) bool {
	return r.Client != 0 && l.repeats != nil && l.Has(r.Class)
}

func (l *Limiter) byTicket(now int64, r *Request) Verdict {
	var t Ticket
	to := &t.Request // copy field by field, since a struct copy would stall on the stores that built r
	t.Limiter = l
	to.Class = r.Class
	to.Cost = r.Cost
	to.Tenant = r.Tenant
	to.Client = r.Client
	to.Name = r.Name
	to.Flow = r.Flow
	t.Decide(now)
	return t.Verdict()
}

// After a client that keeps retrying early is refused, the class refuses all such retries without a
// check for 1/backoffParts of the burst duration, at most backoffMax. This makes a flood of retries
// cheap to refuse, and the pause is too short for the bucket to overflow. Fair classes do not use
// the backoff: they rank a retry by its tenant's position in the fair order.
const (
	backoffParts = 1000
	backoffMax   = time.Millisecond
)

// repeatBackoff is the period in which one class refuses persistent early retries without a check.
type repeatBackoff struct {
	until atomic.Int64
	why   atomic.Uint32 // the cause of the refusal that started the backoff
}

func (t *Ticket) beginBackoff(now int64, why cause.Cause) {
	l := t.Limiter
	if t.mark.Impatient() && t.Request.Cost == 1 && !t.tenant.Fair() && why.Shortage() {
		r := &l.backoffs[t.Request.Class]
		r.why.Store(uint32(why))
		r.until.Store(now + int64(min(l.buckets.Burst()/backoffParts, backoffMax)))
	}
}

// cachedRefusal returns the cause of a recent refusal that still applies to an early retry, or
// None.
func (l *Limiter) cachedRefusal(c *bucket.Stripe, now int64, r *Request, impatient bool) cause.Cause {
	why := c.CachedRefusal(l.buckets, now, r.Cost)
	if why == cause.None && impatient && r.Cost == 1 && uint64(l.backoffs[r.Class].until.Load()-now-1) < uint64(backoffMax) {
		return cause.Cause(l.backoffs[r.Class].why.Load())
	}
	return why
}
