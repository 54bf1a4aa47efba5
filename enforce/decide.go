package enforce

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// MaxCost is the highest cost that a request can have, in units. No bucket can hold more.
const MaxCost = bucket.MaxCost

// Request describes one piece of work that a frontend wants admitted.
type Request struct {
	Class int
	Cost  int64 // units, 1..MaxCost
	// Tenant is the hash of the tenant's name, or 0 for none.
	Tenant uint64
	// Client is a hash of the sender and the request, or 0 for none. It identifies early retries
	// ("repeats"): a refused request that is sent again before its Retry-After is counted separately
	// and gets only the tokens that new requests leave. The table of refusals is bounded, and an
	// evicted client counts as new.
	Client uint64
	// Name is the tenant's name. A fair class uses it to look up the tenant's weight and to report
	// usage. The limiter keeps no reference to the string.
	Name string
	// Flow identifies the sender within its tenant, by key and client address, and carries the
	// request's priority. Only a fair class uses it.
	Flow Flow
}

// copyTo copies r field by field, because a struct copy would stall the CPU until the stores that
// built r have completed.
func (r *Request) copyTo(to *admit.Request) *admit.Request {
	to.Class = r.Class
	to.Cost = r.Cost
	to.Tenant = r.Tenant
	to.Client = r.Client
	to.Name = r.Name
	to.Flow = uint64(r.Flow)
	return to
}

func (l *Limiter) ticket(r *Request) *admit.Ticket {
	t := new(admit.Ticket)
	t.Limiter = l.admitter
	r.copyTo(&t.Request)
	return t
}

// Verdict is the outcome of one decision.
type Verdict struct {
	OK     bool   // the request may proceed
	Reason Reason // Admitted, or the reason for refusal; in shadow mode OK can be true with a reason
	From   int8   // the class whose tokens paid, -1 when nothing was charged
}

func verdict(v admit.Verdict) Verdict { return Verdict{v.OK, Reason(v.Cause.Reason()), v.From} }

// Decide admits or refuses one request of the given class and cost (1..MaxCost units). It charges
// both class and budget, or neither. A cost below 1 is refused and not counted.
//
// If now is stale, the request can use only the unspent tokens that existed at the later of two
// times: now, and the start of the current rates. So a goroutine that pauses after reading the
// clock neither gains nor loses tokens.
func (l *Limiter) Decide(now int64, class int, cost int64) Verdict {
	return verdict(l.admitter.Decide(now, class, cost))
}

// Prepaid admits a request without reading the clock, using tokens that were set aside in advance
// for this CPU core. False is not a refusal: call Decide next. Prepaid always returns false unless
// LimiterConfig.CoarseClock is set.
func (l *Limiter) Prepaid(class int, cost int64) bool { return l.admitter.Prepaid(class, cost) }

// DecideClient is Decide with detection of early retries.
//
// Deprecated: Use [Limiter.DecideRequest] and set Request.Client.
func (l *Limiter) DecideClient(now int64, class int, cost int64, client uint64) Verdict {
	return verdict(l.admitter.DecideRequest(now, &admit.Request{Class: class, Cost: cost, Client: client}, nil))
}

// DecideRequest is Decide for a request that may have a tenant or a client. Tenant, class and
// budget are charged, or none of them.
func (l *Limiter) DecideRequest(now int64, r Request) Verdict {
	return verdict(l.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), nil))
}

// Place caches the location of a tenant's bucket. It is only a hint: if it is used with a different
// tenant, class or limiter, the bucket is looked up as usual. A Place keeps the tenant table that
// it last pointed into from being garbage collected. The zero value is ready to use, and is safe
// for concurrent use.
//
// Deprecated: Use [Limiter.DecideRequest], or Class.For of package limit, which caches the location.
type Place keyed.Place

// Fetch prefetches the tenant's bucket into the CPU cache. Call it just before reading the clock,
// so that the two delays overlap.
func (p *Place) Fetch() { (*keyed.Place)(p).Fetch() }

// Fetch prefetches the bucket of the request's tenant, if there is one, into the CPU cache. Call it
// just before reading the clock, so that the two delays overlap.
func (l *Limiter) Fetch(r *Request) { l.admitter.Tenants(r.Class).Fetch(r.Tenant) }

// DecideAt is DecideRequest that caches the location of the tenant's bucket in p, which may be nil.
//
// Deprecated: Use [Limiter.DecideRequest], or Class.For of package limit for a frequent tenant.
func (l *Limiter) DecideAt(now int64, r Request, p *Place) Verdict {
	return verdict(l.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), (*keyed.Place)(p)))
}

// TryAt is the fast path of DecideAt. It admits the request if p is up to date, the tenant has
// enough tokens, and this core has leased tokens. False is not a refusal: call DecideAt next.
//
// Deprecated: Use [Limiter.DecideRequest], or Class.For of package limit for a frequent tenant.
func (l *Limiter) TryAt(now int64, class int, cost int64, tenant uint64, p *Place) bool {
	return l.admitter.Tenants(class).TryAt(now, cost, tenant, (*keyed.Place)(p))
}

// Handle caches the lookup of one tenant of one class. It is safe for concurrent use.
//
// Deprecated: Use Tenant of package limit, which also follows configuration changes.
type Handle struct {
	admitter *admit.Limiter
	tenant   uint64
	class    int32
	place    keyed.Place
}

// Hold returns a handle for a tenant of a class. The handle does not protect the tenant's bucket
// from eviction. After Succeed it refuses every request; get a new handle from the successor.
//
// Deprecated: Use Class.For of package limit, or [Limiter.DecideRequest].
func (l *Limiter) Hold(class int, tenant uint64) *Handle {
	if !l.admitter.Has(class) {
		class = -1
	}
	return &Handle{admitter: l.admitter, tenant: tenant, class: int32(class)}
}

// Decide is DecideRequest for the handle's tenant.
func (h *Handle) Decide(now int64, cost int64) Verdict {
	return verdict(h.admitter.DecideRequest(now, &admit.Request{Class: int(h.class), Cost: cost, Tenant: h.tenant}, &h.place))
}

// Peek returns the verdict that DecideRequest would, without taking tokens or updating counters.
func (l *Limiter) Peek(now int64, r Request) Verdict {
	t := l.ticket(&r)
	t.Check(now, nil)
	return verdict(t.Verdict())
}

// Offer counts work that has not been admitted yet as demand. It counts nothing and returns false
// if the class or cost is invalid, or if the tenant's bucket would refuse the work. Such work may
// be offered again later.
func (l *Limiter) Offer(now int64, r Request) (counted bool) { return l.ticket(&r).Offer(now) }

// Again decides on work that was passed to Offer or was refused before. Admitted work is charged as
// by DecideRequest and counted as a retry. Refusals are not counted, so Again may be called
// repeatedly while the work waits.
func (l *Limiter) Again(now int64, r Request) Verdict {
	t := l.ticket(&r)
	t.Again(now)
	return verdict(t.Verdict())
}

// Charge is one part of an all-or-nothing call over several classes, budgets or tenants.
type Charge struct {
	Limiter *Limiter
	Request Request
	// Peek only checks whether the request would pass. It takes and counts nothing, but its
	// refusal still fails the call.
	Peek bool
}

// newTickets returns n empty tickets, each of which holds one charge's request and decision. The
// function is inlined, so that up to eight tickets stay on the caller's stack.
func newTickets(n int) []admit.Ticket {
	switch {
	case n <= 2:
		return make([]admit.Ticket, n, 2)
	case n <= 8:
		return make([]admit.Ticket, n, 8)
	}
	return make([]admit.Ticket, n)
}

// tickets copies each charge and its verdict into ts, the form that package admit works on, and
// returns ts. verdicts is nil if the charges have not been decided yet.
func tickets(ts []admit.Ticket, charges []Charge, verdicts []Verdict) []admit.Ticket {
	for i := range charges {
		c, t := &charges[i], &ts[i]
		t.Limiter, t.Peek = c.Limiter.admitter, c.Peek
		c.Request.copyTo(&t.Request)
		if verdicts != nil {
			t.Restore(cause.Cause(verdicts[i].Reason), int(verdicts[i].From))
		}
	}
	return ts
}

// DecideAll makes all charges or none, and reports whether the call is admitted. It fills verdicts,
// which must be as long as charges. A charge that fails only because of another gets the reason
// Sibling. Each charge counts as demand once, whatever the outcome.
//
// If the call charges one tenant in fair classes of several budgets, dominant resource fairness
// applies: the tenant is ranked by the largest fraction that it takes of any of these budgets.
//
// A refusal in shadow mode takes no tokens and does not fail the call.
//
// All charges are checked before any is taken, so a flood of refused calls cannot take tokens from
// other requests. If another goroutine takes the tokens in between, the charges made so far are
// refunded exactly.
//
// With up to eight charges, DecideAll, [AdjustAll] and [RefundAll] allocate no memory.
func DecideAll(now int64, charges []Charge, verdicts []Verdict) bool {
	ts := tickets(newTickets(len(charges)), charges, nil)
	ok := admit.DecideAll(now, ts)
	for i := range ts {
		verdicts[i] = verdict(ts[i].Verdict())
	}
	return ok
}

// Refund returns an admitted request's tokens to the buckets that paid. Call it at most
// once. Counts do not change.
func (l *Limiter) Refund(v Verdict, cost int64) {
	if v.Reason == Admitted && l.admitter.Has(int(v.From)) && bucket.ValidCost(cost) {
		l.buckets.Refund(int(v.From), cost)
	}
}

// RefundRequest is Refund for a request decided by DecideRequest: its tenant gets
// its tokens back too.
func (l *Limiter) RefundRequest(v Verdict, r Request) {
	RefundAll([]Charge{{Limiter: l, Request: r}}, []Verdict{v})
}

// RefundAll returns the tokens of an admitted call. Call it at most once. Counts do not
// change.
func RefundAll(charges []Charge, verdicts []Verdict) {
	admit.RefundAll(tickets(newTickets(len(charges)), charges, verdicts))
}

// Adjust corrects the cost of a request that was admitted with v. A positive delta is taken
// from tenant, class and budget even if they lack the tokens; they then admit nothing until
// the debt is paid. A negative delta is a refund, and the caller must not refund more than
// it was charged. If the limiter has been succeeded, its successor is corrected.
func (l *Limiter) Adjust(now int64, r Request, v Verdict, delta int64) {
	t := l.ticket(&r)
	t.Restore(cause.Cause(v.Reason), int(v.From))
	t.Adjust(now, delta)
}

// AdjustAll is Adjust for a call that [DecideAll] admitted. It also recomputes the tenant's charge
// under dominant resource fairness. costs[i] is the actual cost of charges[i] so far, 0..MaxCost.
// That cost is stored in charges[i], so AdjustAll can be called repeatedly while a response
// streams.
func AdjustAll(now int64, charges []Charge, verdicts []Verdict, costs []int64) {
	admit.AdjustAll(now, tickets(newTickets(len(charges)), charges, verdicts), costs)
	for i := range charges {
		charges[i].Request.Cost = bucket.BoundCost(costs[i])
	}
}

// Debt returns the number of units by which a class is overdrawn at this node. It is always 0 until
// a frontend has charged the limiter for already completed work, whose cost was reported
// afterwards.
func (l *Limiter) Debt(now int64, class int) int64 { return l.admitter.Debt(now, class) }

// NoToken is the delay that RetryAfter returns when the node's share is 0 or the cost exceeds the
// bucket's size. The delay is finite because the share adapts to demand within about a second.
const NoToken = bucket.NoToken

// RetryAfter returns how long after now a request of this class and cost could pass if no other
// request took the tokens: the time until both class and budget hold enough tokens under the
// current schedule. The result is at most one hour. It is NoToken if the buckets will never hold
// enough.
func (l *Limiter) RetryAfter(now int64, class int, cost int64) time.Duration {
	if !l.admitter.Has(class) || !bucket.ValidCost(cost) {
		return NoToken
	}
	if left, paused := l.Origin().Pause(now); paused {
		return max(left, time.Second)
	}
	return l.buckets.At(now).RetryAfter(class, cost)
}

// RetryAfterRequest is RetryAfter that also considers the tenant's bucket.
func (l *Limiter) RetryAfterRequest(now int64, r Request) time.Duration {
	return l.ticket(&r).RetryAfter(now)
}

// StaggeredRetryAfter is RetryAfterRequest for the client of a request that was just refused.
// In a fair class, the refused requests of a tenant get successive times, so that they do
// not all come back at once.
func (l *Limiter) StaggeredRetryAfter(now int64, r Request) time.Duration {
	return l.ticket(&r).StaggeredRetryAfter(now)
}

// Quota describes a class's bucket at this node.
type Quota struct {
	Rate   allocator.Rate // the class's rate
	Cap    int64          // capacity of the bucket, in units
	Tokens int64          // units available now, limited by the budget's bucket
	Full   time.Duration  // time until the bucket is full; NoToken if it never will be
}

// Quota returns the state of class k's bucket at now; the zero Quota for an
// unknown class.
func (l *Limiter) Quota(now int64, class int) Quota { return Quota(l.admitter.Quota(now, class)) }

// QuotaRequest is Quota for r's tenant: the state of the tenant's own bucket, limited by the tokens
// available in the class and the budget.
func (l *Limiter) QuotaRequest(now int64, r Request) Quota { return Quota(l.ticket(&r).Quota(now)) }
