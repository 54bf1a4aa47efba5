package tenant

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// Tenant is the tenant of one request. The zero value means no tenant, and refuses nothing. A
// Tenant looks up its per-tenant bucket by key each time, because a table slot may be reassigned to
// another tenant while the request is in flight.
//
// A tenant can have two buckets of its own: the per-tenant bucket that every tenant of its class
// has (the "bound"), and a limit that was set for its name. If the named limit was configured
// explicitly for the tenant, it replaces the per-tenant bucket. In a fair class, Fair.locate looks
// up the named limit and computes the tenant's position in the fair order. The method keptInside
// divides both buckets fairly among the tenant's keys and addresses.
type Tenant struct {
	table     *Table
	fair      *Fair // copy of table.fair
	cost      int64 // of the request
	named     bool  // the request carries a tenant name
	boundable bool  // the class has per-tenant buckets, and the request has a tenant
	bounded   bool  // boundable, and no named limit replaces the per-tenant bucket
	position
}

// anonymous is the key of the tenant to which a fair class assigns requests without a tenant.
const anonymous = 0x616e6f6e796d6f75

// Identify returns the tenant key to which a request is charged: the request's own, unless a fair
// class merges its tenant with others. tb may be nil.
func (tb *Table) Identify(r *Request) uint64 {
	f := tb.Fair()
	if f == nil || !f.cfg.Together {
		return r.Tenant
	}
	if r.Tenant == 0 || lookUp(f.cfg.Weights, r.Name) == 0 { // only a tenant that is listed in Weights stays separate
		return anonymous
	}
	return r.Tenant
}

// Find sets t to the tenant of a valid request. again means that the request is an early retry.
func (tb *Table) Find(t *Tenant, r *Request, again bool) {
	key := tb.Identify(r)
	t.table, t.fair = tb, tb.fair
	t.key, t.boundable = cmp.Or(key, anonymous), key != 0 && tb.tenantRate != nil
	if tb.fair != nil {
		t.sender = senderOf(r)
	}
	tb.update(t, r, again)
}

// Refresh is Find for a t that may already hold the tenant of the same request. In that case t
// keeps its identity, and only its fair position is recomputed. tb may be nil.
func (tb *Table) Refresh(t *Tenant, r *Request, again bool) {
	switch tb {
	case nil:
		t.Reset()
	case t.table:
		tb.update(t, r, again)
	default:
		tb.Find(t, r, again)
	}
}

func (tb *Table) update(t *Tenant, r *Request, again bool) {
	t.cost, t.named = r.Cost, r.Name != ""
	t.limit = nil
	if tb.fair != nil {
		tb.fair.locate(&t.position, r, again)
	}
	t.bounded = t.boundable && !t.limit.Own()
}

// Reset clears t, so that it represents no tenant.
func (t *Tenant) Reset() {
	t.table = nil
	t.fair = nil
	t.bounded = false
	t.limit = nil
}

// Fair reports whether the tenant's class is fair.
func (t *Tenant) Fair() bool { return t.fair != nil }

// Is reports whether t and o pay from the same per-tenant bucket.
func (t *Tenant) Is(o *Tenant) bool {
	return t.bounded && o.bounded && t.table == o.table && t.key == o.key
}

func (t *Tenant) terms(now, cost int64) keyed.Terms {
	return t.table.tenantRate.Terms(t.table.buckets.At(now), cost)
}

// Check returns the result that Take would have, without taking tokens. earlier is the micro-units
// that previous charges of the same call will take from the per-tenant bucket.
func (t *Tenant) Check(now, earlier int64) cause.Cause {
	if !t.bounded && t.limit == nil {
		return cause.None
	}
	if t.limit.Blocked() {
		return cause.Blocked
	}
	if why := cmp.Or(t.keptInside(now), t.checkBound(now, earlier)); why != cause.None {
		return why
	}
	return t.checkLimit(now)
}

func (t *Tenant) checkBound(now, earlier int64) cause.Cause {
	if !t.bounded {
		return cause.None
	}
	c := t.terms(now, t.cost)
	if c.Need > c.Cap {
		return cause.TooLargeForTenant
	}
	if earlier > 0 {
		c.Need = uint64(earlier) // a new tenant's bucket starts with at least the cost of its first charge
	}
	if t.table.bounds.Level(t.key, c)-earlier < t.cost*bucket.Unit {
		return cause.Each
	}
	return cause.None
}

func (t *Tenant) checkLimit(now int64) cause.Cause {
	if t.limit == nil {
		return cause.None
	}
	_, why := t.limit.At(now).Check(0, t.cost, nil)
	return ofLimit(why)
}

// Take charges the per-tenant bucket and the tenant's named limit, or neither.
func (t *Tenant) Take(now int64) cause.Cause {
	if !t.bounded && t.limit == nil {
		return cause.None
	}
	return t.take(now)
}

func (t *Tenant) take(now int64) cause.Cause {
	if t.limit.Blocked() {
		return cause.Blocked
	}
	if why := t.keptInside(now); why != cause.None {
		return why
	}
	if t.bounded {
		c := t.terms(now, t.cost)
		if c.Need > c.Cap {
			return cause.TooLargeForTenant
		}
		if _, out := t.table.bounds.Take(t.key, c); out == keyed.Short {
			return cause.Each
		}
	}
	if t.limit != nil {
		if _, why := t.limit.Take(t.limit.Stripe(0), now, 0, t.cost); why != cause.None {
			t.returnToBound(t.cost)
			return ofLimit(why)
		}
	}
	return cause.None
}

// ofLimit converts a refusal by the buckets of a tenant's named limit into the corresponding
// tenant-specific cause.
func ofLimit(why cause.Cause) cause.Cause {
	switch why {
	case cause.None:
		return why
	case cause.Allowance:
		return cause.TenantAllowance
	case cause.TooLarge:
		return cause.TooLargeForTenant
	}
	return cause.TenantLimit
}

// LimitWaiters returns the requests that wait for tokens of the tenant's named limit, or nil if it
// has none.
func (t *Tenant) LimitWaiters() *bucket.Waiters {
	if t.limit == nil || t.limit.HoldsPeriod() {
		return nil
	}
	return t.limit.Waiters(0)
}

// Return undoes Take.
func (t *Tenant) Return() {
	t.returnToBound(t.cost)
	if t.limit != nil {
		t.limit.Refund(0, t.cost)
	}
}

func (t *Tenant) returnToBound(units int64) {
	if t.bounded {
		t.table.bounds.Return(t.key, uint64(units*bucket.Unit))
	}
}

// Adjust changes the charge to the tenant's own buckets by delta units. It may overdraw them.
func (t *Tenant) Adjust(now, delta int64) {
	if delta <= 0 {
		t.returnToBound(-delta)
	} else if t.bounded {
		t.table.bounds.Owe(t.key, t.terms(now, delta))
	}
	if t.limit != nil {
		t.limit.Adjust(now, 0, 0, delta)
	}
}

// RetryAfter returns the time until the tenant could pay for the request. wait is the time until
// the class's bucket could pay, and is a lower bound on the result.
func (t *Tenant) RetryAfter(v bucket.View, wait time.Duration) time.Duration {
	if t.limit.Blocked() {
		return max(wait, bucket.NoToken)
	}
	if t.fair != nil {
		bound, limit := t.waitInside(v.Now())
		wait = max(wait, bound, limit, t.fair.classWait(&t.position, v, t.cost))
	}
	if t.limit != nil {
		wait = max(wait, t.limit.At(v.Now()).RetryAfter(0, t.cost))
	}
	if !t.bounded {
		return wait
	}
	c := t.table.tenantRate.Terms(v, t.cost)
	if c.Need > c.Cap {
		return bucket.NoToken
	}
	return max(wait, t.boundWait(v, c))
}

// boundWait returns the time until the per-tenant bucket holds c.Need.
func (t *Tenant) boundWait(v bucket.View, c keyed.Terms) time.Duration {
	return t.table.tenantRate.TimeToEarn(v, int64(c.Need)-t.table.bounds.Level(t.key, c))
}
