package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// NoToken is the delay that RetryAfter returns when the node's share is 0 or the cost exceeds the
// bucket's size. The delay is finite because the share adapts to demand within about a second.
const NoToken = bucket.NoToken

// valid reports whether the ticket's class exists and its cost is in range.
func (t *Ticket) valid() bool {
	return t.Limiter.Has(t.Request.Class) && bucket.ValidCost(t.Request.Cost)
}

// refreshTenant reloads the state of the request's tenant, or looks the tenant up if that has not
// been done yet. The request must be valid. again means that the request is an early retry.
func (t *Ticket) refreshTenant(again bool) {
	t.Limiter.tenants[t.Request.Class].Refresh(&t.tenant, &t.Request, again)
}

// RetryAfter returns how long after now the request could pass if no other request took the tokens.
// It is the longest wait among all its limits, whichever of them refused.
func (t *Ticket) RetryAfter(now int64) time.Duration { return t.wait(now, false) }

// StaggeredRetryAfter is the variant of RetryAfter whose result is sent to the client. In a fair
// class, the refused requests of a tenant get successive times, so that they do not all come back
// at once.
func (t *Ticket) StaggeredRetryAfter(now int64) time.Duration { return t.wait(now, true) }

func (t *Ticket) wait(now int64, staggered bool) time.Duration {
	if !t.valid() {
		return bucket.NoToken
	}
	v := t.Limiter.buckets.At(now)
	wait := v.RetryAfter(t.Request.Class, t.Request.Cost)
	if t.Queued && t.Waits { // it leaves no tokens for other waiting requests
		wait = max(v.TimeUntil(t.Request.Class, t.Request.Cost*bucket.Unit), v.AllowanceWait(t.Request.Cost))
	}
	// While traffic to the origin is paused, the buckets' rate is 0, so the wait cannot be computed
	// from the buckets.
	if left, paused := t.Limiter.origin.Pause(now); paused {
		return max(left, time.Second)
	}
	t.refreshTenant(false) // after the wait, the request is not an early retry
	if t.Limiter.HoldsPeriod() {
		n := t.need(now)
		wait = max(t.sharedWait(v, &n), v.AllowanceWait(t.Request.Cost))
	}
	wait = t.tenant.RetryAfter(v, wait)
	if staggered {
		wait = max(wait, t.tenant.ScheduledRetry(now))
	}
	return wait
}

// SmallestBucket returns the size, in units, of the smallest bucket that the request is charged to,
// or 0 if the node has none of those buckets yet.
func (t *Ticket) SmallestBucket(now int64) int64 {
	if !t.valid() {
		return 0
	}
	t.refreshTenant(false)
	return t.tenant.SmallestBucket(now, t.Limiter.buckets.At(now).Size(t.Request.Class)) / bucket.Unit
}

// Restore gives a new ticket the outcome of an earlier decision on the same request, so that it
// can be adjusted or refunded.
func (t *Ticket) Restore(why cause.Cause, from int) { t.why, t.from = why, int8(from) }

// paid reports whether tokens were taken for the ticket.
func (t *Ticket) paid() bool {
	return t.pays() && t.Limiter.Has(int(t.from)) && t.Limiter.Has(t.Request.Class)
}

// RefundAll returns the tokens of an admitted call. Call it at most once. The classes' counters of
// admitted work are not reduced.
func RefundAll(ts []Ticket) {
	for i := range ts {
		if t := &ts[i]; t.paid() && t.valid() {
			t.refreshTenant(false)
			t.giveBack()
			t.tenant.Recount(-t.Request.Cost, dominant(ts, nil, i), 0)
		}
	}
}

// AdjustAll corrects an admitted call's estimated costs to its actual costs so far, and recomputes
// the tenant's charge under dominant resource fairness.
func AdjustAll(now int64, ts []Ticket, costs []int64) {
	for i := range ts {
		ts[i].adjust(now, bucket.BoundCost(costs[i])-ts[i].Request.Cost, dominant(ts, nil, i), dominant(ts, costs, i))
	}
	for i := range ts {
		ts[i].Request.Cost, ts[i].Extra = bucket.BoundCost(costs[i]), 0
	}
}

// Adjust changes the charge of a call with a single ticket by delta units.
func (t *Ticket) Adjust(now, delta int64) {
	delta = min(max(delta, -bucket.MaxCost), bucket.MaxCost)
	t.adjust(now, delta, max(-delta, 0)*bucket.Unit, max(delta, 0)*bucket.Unit)
}

// adjust corrects a charge by delta units. The last two arguments are the old and the new cost
// under dominant resource fairness. If the limiter has been replaced, the correction goes to its
// successor.
func (t *Ticket) adjust(now, delta, was, is int64) {
	if !t.paid() || delta == 0 && was == is {
		return
	}
	l, r := t.Limiter, t.Request
	l.buckets.Settle(now, r.Class, int(t.from), delta, t.ahead)
	t.ahead = 0
	l, r.Class = l.Latest(r.Class)
	if r.Cost = max(r.Cost, 1); l.Tenants(r.Class) != nil && bucket.ValidCost(r.Cost) {
		l.tenants[r.Class].Refresh(&t.tenant, &r, false)
		t.tenant.Adjust(now, delta)
		t.tenant.Recount(delta, was, is)
	}
}
