package enforce

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// MaxCost is the highest cost a request can have, in units; above it no bucket could ever
// hold enough.
const MaxCost = bucket.MaxCost

// Request is one piece of work as a door sees it.
type Request struct {
	Class int
	Cost  int64 // units, 1..MaxCost
	// Tenant is the hash of the tenant's name, or 0 for none.
	Tenant uint64
	// Client is a hash that identifies repeats of this request, or 0 for none.
	Client uint64
	// Name is the tenant's name, by which a fair class finds its weight and reports its use.
	// The limiter keeps no reference to it.
	Name string
	// Flow is the request's key, address and priority inside its tenant, for a fair class.
	Flow Flow
}

// copyTo copies field by field. A copy of the whole would wait for the stores that made r.
func (r *Request) copyTo(to *admit.Request) *admit.Request {
	to.Class, to.Cost, to.Tenant, to.Client, to.Name, to.Flow = r.Class, r.Cost, r.Tenant, r.Client, r.Name, uint64(r.Flow)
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
	OK     bool   // let it through
	Reason Reason // Admitted, or why not; in shadow mode OK can be true with a reason
	From   int8   // the class whose tokens paid, -1 when nothing was charged
}

func verdict(v admit.Verdict) Verdict { return Verdict{v.OK, Reason(v.Cause.Reason()), v.From} }

// Decide admits or refuses one request of the given class and cost (1..MaxCost units). It
// charges both class and budget, or neither. A cost below 1 is refused and not counted.
//
// If now is stale, the request can use only the unspent tokens that existed at that time,
// or at the start of the current segment if that is later. So a goroutine that pauses after
// reading the clock neither gains nor loses.
func (l *Limiter) Decide(now int64, class int, cost int64) Verdict {
	return verdict(l.admitter.Decide(now, class, cost))
}

// Prepaid admits a request from this core's leased tokens without reading the clock. False
// is not a refusal: call Decide next. It always returns false without
// LimiterConfig.CoarseClock.
func (l *Limiter) Prepaid(class int, cost int64) bool { return l.admitter.Prepaid(class, cost) }

// DecideClient is Decide with detection of repeats. client is a hash of the sender and the
// request, or 0 if unknown. A refused request that returns before its Retry-After is a
// repeat: it is counted separately and gets only the tokens that new requests leave. The
// table of refusals is bounded, and a forgotten client counts as new.
func (l *Limiter) DecideClient(now int64, class int, cost int64, client uint64) Verdict {
	return verdict(l.admitter.DecideRequest(now, &admit.Request{Class: class, Cost: cost, Client: client}, nil))
}

// DecideRequest is DecideClient for a request that may have a tenant: tenant,
// class and budget are charged, or none of them.
func (l *Limiter) DecideRequest(now int64, r Request) Verdict {
	return verdict(l.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), nil))
}

// Place caches the location of a tenant's bucket. It is only a hint: with another tenant,
// class or limiter, the bucket is looked up as usual. It keeps the last table that it
// pointed into from being collected. The zero value is ready, and safe for concurrent use.
type Place keyed.Place

// Fetch prefetches the tenant's bucket. Call it just before reading the clock.
func (p *Place) Fetch() { (*keyed.Place)(p).Fetch() }

// Fetch prefetches the bucket of a request's tenant, if it has one. Call it just before reading
// the clock.
func (l *Limiter) Fetch(r *Request) { l.admitter.Tenants(r.Class).Fetch(r.Tenant) }

// DecideAt is DecideRequest for the tenant of p, and faster. p may be nil.
func (l *Limiter) DecideAt(now int64, r Request, p *Place) Verdict {
	return verdict(l.admitter.DecideRequest(now, r.copyTo(new(admit.Request)), (*keyed.Place)(p)))
}

// TryAt admits a request in the usual case of DecideAt: p is up to date, the tenant has the
// tokens, and this core has a lease. False is not a refusal: call DecideAt next.
func (l *Limiter) TryAt(now int64, class int, cost int64, tenant uint64, p *Place) bool {
	return l.admitter.Tenants(class).TryAt(now, cost, tenant, (*keyed.Place)(p))
}

// Handle is one tenant of one class, looked up once: its decisions are faster.
// Safe for concurrent use. It is small, so that many fit into a cache.
type Handle struct {
	admitter *admit.Limiter
	tenant   uint64
	class    int32
	place    keyed.Place
}

// Hold returns a handle on a tenant of class k. It does not keep the tenant's
// bucket from being forgotten. It ends with the limiter: after Succeed everything
// is refused, and the successor must be asked.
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

// Peek judges a request as DecideRequest would. It takes nothing and counts
// nothing.
func (l *Limiter) Peek(now int64, r Request) Verdict {
	t := l.ticket(&r)
	t.Check(now, nil)
	return verdict(t.Verdict())
}

// Offer counts work that has not been admitted yet as demand. It counts nothing and returns
// false if the class or cost is invalid, or if the tenant's bucket would refuse the work.
// Such work may be offered again later.
func (l *Limiter) Offer(now int64, r Request) (counted bool) { return l.ticket(&r).Offer(now) }

// Again decides on work that was offered or refused before. Admitted work is charged as by
// DecideRequest and counted as a retry. Refusals are not counted, so it can be polled.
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

// newTickets returns n tickets. It is inlined, so that up to eight are on the caller's stack.
func newTickets(n int) []admit.Ticket {
	switch {
	case n <= 2:
		return make([]admit.Ticket, n, 2)
	case n <= 8:
		return make([]admit.Ticket, n, 8)
	}
	return make([]admit.Ticket, n)
}

// tickets fills in the tickets of some charges. verdicts is nil before the decision.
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

// DecideAll makes all charges or none, and reports whether the call is admitted. It fills
// verdicts, which must be as long as charges. A charge that fails only because of another
// gets the reason Sibling. Each charge counts as demand once, whatever the outcome.
//
// Charges of one tenant to fair classes of several budgets count by dominant resource.
//
// A refusal in shadow mode takes no tokens and does not fail the call.
//
// All charges are checked before any is taken, so a flood of refused calls cannot take
// tokens from other requests. If another goroutine wins the tokens in between, the charges
// made so far are refunded exactly.
//
// Up to eight charges allocate nothing, here and in [AdjustAll] and [RefundAll].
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

// AdjustAll is Adjust for a call that [DecideAll] admitted, and keeps its tenant charged by
// dominant resource. costs[i] is the true cost of charges[i] so far, 0..MaxCost. It becomes
// that charge's cost, so a stream can call AdjustAll as it goes.
func AdjustAll(now int64, charges []Charge, verdicts []Verdict, costs []int64) {
	admit.AdjustAll(now, tickets(newTickets(len(charges)), charges, verdicts), costs)
	for i := range charges {
		charges[i].Request.Cost = bucket.BoundCost(costs[i])
	}
}

// Debt returns the units that a class owes at this node. It is 0 until a door has booked a cost
// that was reported afterwards.
func (l *Limiter) Debt(now int64, class int) int64 { return l.admitter.Debt(now, class) }

// NoToken is the result of RetryAfter when the share is 0 or the cost exceeds the bucket.
// It is finite because shares follow demand within about a second.
const NoToken = bucket.NoToken

// RetryAfter returns how long after now a request of this class and cost could
// pass if nobody else took the tokens: the first instant when class and budget
// both hold enough, by the schedule in force. At most one hour; NoToken when
// there is no such instant.
func (l *Limiter) RetryAfter(now int64, class int, cost int64) time.Duration {
	if !l.admitter.Has(class) || !bucket.ValidCost(cost) {
		return NoToken
	}
	if left, paused := l.Origin().Pause(now); paused {
		return max(left, time.Second)
	}
	return l.buckets.At(now).RetryAfter(class, cost)
}

// RetryAfterRequest is RetryAfter that looks at the tenant's bucket as well.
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
	Cap    int64          // whole units the bucket holds at most
	Tokens int64          // whole units it holds now, bounded by the budget's own
	Full   time.Duration  // until the bucket is full again; NoToken when it never is
}

// Quota returns the state of class k's bucket at now; the zero Quota for an
// unknown class.
func (l *Limiter) Quota(now int64, class int) Quota { return Quota(l.admitter.Quota(now, class)) }

// QuotaRequest is Quota as r's tenant sees it: its own bucket, and what the class
// and the budget leave of it.
func (l *Limiter) QuotaRequest(now int64, r Request) Quota { return Quota(l.ticket(&r).Quota(now)) }
