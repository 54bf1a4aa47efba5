package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/base/wide"
)

// DecideAll charges all tickets or none, and reports whether the call is admitted. A ticket that fails
// only because of another gets the reason Sibling. Each ticket counts as demand once, whatever the outcome.
//
// If the call charges one tenant in fair classes of several budgets, dominant resource fairness
// applies: the tenant is ranked by the largest fraction that it takes of any of these budgets.
//
// A refusal in shadow mode takes no tokens and does not fail the call.
//
// All tickets are checked before any is taken, so a flood of refused calls cannot take tokens from
// other requests. If another goroutine takes the tokens in between, the charges made so far are
// refunded exactly.
func DecideAll(now int64, ts []Ticket) bool {
	if len(ts) == 1 && !ts[0].Peek {
		return ts[0].Decide(now)
	}
	ok := true
	for i := range ts {
		ts[i].Check(now, ts[:i])
		ok = ok && ts[i].OK()
	}
	wait := ownWait
	if ok = ok && takeAll(now, ts); !ok {
		wait = refuseAll(now, ts)
	}
	for i := range ts {
		t := &ts[i]
		if t.Peek {
			continue
		}
		// Reload the tenant's state and the request's retry record, which may be stale for two
		// reasons. Counting an earlier ticket of the same limiter may have changed them. And
		// computing Retry-After has ranked the tenant as for a new request, although this one may
		// be an early retry.
		mayBeStale := t.sharesLimiter(ts[:i]) || !ok && t.mark.Repeat()
		if mayBeStale && t.valid() {
			t.findMark(now)
			t.refreshTenant(t.mark.Repeat())
		}
		t.count(now, dominant(ts, nil, i), wait)
	}
	return ok
}

// Check sets the outcome that the ticket would have if the earlier tickets were charged first. It
// takes no tokens and updates no counters.
func (t *Ticket) Check(now int64, earlier []Ticket) {
	if t.resolve(now) {
		t.check(now, earlier)
	}
}

// Probe is Check for a request that a per-key limit has already refused. Such a request does not
// count as demand, so it cannot make the node's share grow. Probe therefore ignores refusals caused
// by a share that is zero or too small.
func (t *Ticket) Probe(now int64, earlier []Ticket) {
	t.probing = true
	t.Check(now, earlier)
	t.probing = false
	byShare := t.why == cause.NoShare || t.why == cause.TooLarge
	if t.why == cause.Class || t.why == cause.Budget {
		// A lack of tokens is due to the share if even a full bucket of one burst is too small.
		byShare = !t.Limiter.HoldsPeriod() && t.Request.Cost*bucket.Unit > t.Limiter.buckets.At(now).Size(t.Request.Class)
	}
	if t.why = t.Limiter.attributeToOrigin(now, t.why); byShare && t.why != cause.Paused {
		t.why = cause.None
	}
}

// pays reports whether the ticket takes tokens, or has taken them.
func (t *Ticket) pays() bool { return !t.Peek && t.why == cause.None }

// takeAll makes all charges that passed the check, or none.
func takeAll(now int64, ts []Ticket) bool {
	for i := range ts {
		if !ts[i].pays() {
			continue
		}
		ts[i].take(now)
		if !ts[i].OK() { // another goroutine took the tokens after the check
			for j := range ts[:i] {
				ts[j].giveBack()
			}
			return false
		}
	}
	return true
}

// giveBack undoes take.
func (t *Ticket) giveBack() {
	if t.pays() {
		t.Limiter.buckets.Refund(int(t.from), t.Request.Cost)
		t.Limiter.buckets.ReturnAhead(int(t.from), t.ahead)
		t.ahead = 0
		t.tenant.Return()
	}
}

// refuseAll marks the tickets that passed as refused because of another ticket of the call. It
// returns the longest wait of any refused ticket. A retry of the call within that time counts as
// early.
func refuseAll(now int64, ts []Ticket) (wait time.Duration) {
	marked := false
	for i := range ts {
		marked = marked || ts[i].Request.Client != 0
	}
	for i := range ts {
		switch t := &ts[i]; {
		case !t.OK() && marked:
			wait = max(wait, t.RetryAfter(now))
		case t.OK() && !t.Peek:
			t.why, t.from = cause.Sibling, -1
		}
	}
	return wait
}

func (t *Ticket) sharesLimiter(earlier []Ticket) bool {
	for i := range earlier {
		if earlier[i].Limiter == t.Limiter {
			return true
		}
	}
	return false
}

// spentBy returns the micro-units that the call's earlier tickets take from class k of t's limiter,
// or from the budget's bucket if k is bucket.Budget. Those tickets have passed the check, so the
// sum cannot exceed a bucket's size.
func (t *Ticket) spentBy(earlier []Ticket, k int) (sum int64) {
	for i := range earlier {
		e := &earlier[i]
		if e.Limiter != t.Limiter || !e.pays() {
			continue
		}
		if k == bucket.Budget || k == int(e.from) {
			sum += e.Request.Cost * bucket.Unit
		}
	}
	return sum
}

// spentByTenant is spentBy for the per-tenant bucket of t's tenant.
func (t *Ticket) spentByTenant(earlier []Ticket) (sum int64) {
	for i := range earlier {
		if e := &earlier[i]; e.pays() && e.tenant.Is(&t.tenant) {
			sum += e.Request.Cost * bucket.Unit
		}
	}
	return sum
}

// dominant returns the cost of ts[i] under dominant resource fairness, in micro-units. It finds the
// largest fraction of any fair budget that the call takes for the same tenant, and returns that
// fraction of ts[i]'s budget. costs, if not nil, overrides the costs of the requests.
func dominant(ts []Ticket, costs []int64, i int) int64 {
	costOf := func(j int) int64 {
		if costs != nil {
			return bucket.BoundCost(costs[j]) * bucket.Unit
		}
		return bucket.BoundCost(ts[j].size()) * bucket.Unit
	}
	own, maximum := &ts[i], costOf(i)
	for j := range ts {
		t := &ts[j]
		if t.Limiter == own.Limiter || t.Peek || t.Limiter.shadow || t.Request.Tenant != own.Request.Tenant {
			continue
		}
		if capacity := t.capacity(); capacity > 0 {
			maximum = max(maximum, wide.MulDiv(costOf(j), own.capacity(), capacity, keyed.MaxCap))
		}
	}
	return maximum
}

func (t *Ticket) capacity() int64 { return t.Limiter.Tenants(t.Request.Class).Fair().Capacity() }
