package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/tenant"
)

// MaxCost is the highest cost that a request can have, in units. No bucket can hold more.
const MaxCost = bucket.MaxCost

// Request describes one piece of work that a frontend wants admitted.
type Request = tenant.Request

// Ticket is one request's charge to one class, from its arrival to its last correction. The
// caller sets the exported fields, and may set them again to reuse the ticket. Until it is
// decided or checked again, a reused ticket still has the tenant and the outcome of its last use.
type Ticket struct {
	Limiter *Limiter
	Request Request
	// Peek, in [DecideAll], only checks. It takes and counts nothing, but its refusal still
	// fails the call.
	Peek bool
	// Extra is the call's expected cost beyond Request.Cost. A shared bucket must contain these
	// units too, and prepays them. The caller must correct the cost after an admission.
	Extra int64
	// Guessed is the part of Extra that does not suffice to refuse the call for good.
	Guessed int64
	// Unsure means that the actual cost may be a small fraction of Extra; see [Ticket.FetchWait].
	Unsure bool
	// Waits means that the request will be queued and retried if refused, so a refusal is not
	// counted.
	Waits bool
	// Queued means that the request has been waiting for fetched tokens. Other requests must leave
	// those tokens for it.
	Queued bool
	// Defers means that a refusal which shadow mode overrides is not counted, because the caller will
	// [Ticket.Detach] the ticket and let it wait.
	Defers bool

	ahead    int64 // the prepaid part of Extra, until the cost is corrected
	counted  int64 // see Admitted
	why      cause.Cause
	from     int8 // the class that paid, or -1
	probing  bool // see Probe
	detached bool // see Detach

	// The remaining fields are set by resolve.
	core   int32
	stripe *bucket.Stripe // this core's counters of the class; nil if there is no such class
	mark   repeat.Mark    // the record of an earlier refusal of the same request
	tenant tenant.Tenant
}

// Decide admits or refuses a request that has only this ticket.
func (t *Ticket) Decide(now int64) bool {
	if t.resolve(now) {
		t.take(now)
	}
	t.count(now, t.size()*bucket.Unit, ownWait)
	return t.OK()
}

// OK reports whether the request may pass. In shadow mode it may although it has a cause.
func (t *Ticket) OK() bool { return t.why == cause.None || t.shadow() && t.why != cause.Sibling }

// Cause returns why the request was refused, or None.
func (t *Ticket) Cause() cause.Cause { return t.why }

// From returns the class whose tokens paid, or -1.
func (t *Ticket) From() int { return int(t.from) }

// resolve looks up the request's class, tenant and the record of any earlier refusal. It returns
// false if the request is invalid.
func (t *Ticket) resolve(now int64) bool {
	l, r := t.Limiter, &t.Request
	t.why = cause.None
	t.from = -1
	t.stripe = nil
	t.tenant.Reset()
	if !l.Has(r.Class) {
		t.why = cause.UnknownClass
		return false
	}
	core := bucket.ProcPin()
	bucket.ProcUnpin()
	t.core = int32(core)
	t.stripe = l.buckets.StripeOf(core, r.Class)
	t.mark = repeat.Mark{}
	if r.Client != 0 {
		t.findMark(now)
	}
	switch table := l.tenants[r.Class]; {
	case r.Cost < 1:
		t.why = cause.BadCost
	case r.Cost > bucket.MaxCost:
		t.why = cause.TooLarge
	case table != nil:
		table.AdvanceRound(now)
		table.Find(&t.tenant, r, t.mark.Repeat())
	}
	return t.why == cause.None
}

// findMark looks up an earlier refusal of the same request.
func (t *Ticket) findMark(now int64) {
	t.mark = t.Limiter.markOf(now, &t.Request)
	if t.Queued {
		t.mark = t.mark.OfWaiting()
	}
}

// check predicts the outcome of take, assuming that the call's earlier tickets are charged first. A
// call with a single ticket (Decide) skips this step.
func (t *Ticket) check(now int64, earlier []Ticket) {
	var spent func(k int) int64
	byTenant := int64(0)
	if t.sharesLimiter(earlier) {
		spent, byTenant = func(k int) int64 { return t.spentBy(earlier, k) }, t.spentByTenant(earlier)
	}
	if t.why = t.tenant.Check(now, byTenant); t.why != cause.None {
		return
	}
	v := t.Limiter.buckets.At(now)
	if t.Limiter.HoldsPeriod() {
		n := t.need(now)
		from, _, why := t.sharedPayer(v, &n, spent)
		t.from, t.why = int8(from), why
		return
	}
	if t.yields() && t.payer(v) < 0 {
		t.why = t.yieldCause(v)
		return
	}
	from, why := v.Check(t.Request.Class, t.Request.Cost, spent)
	t.from, t.why = int8(from), why
}

// take charges the tenant, the class and the budget, or none of them.
func (t *Ticket) take(now int64) {
	from, why := -1, t.tenant.Take(now)
	if why == cause.None {
		if from, why = t.takeClass(now); why != cause.None {
			t.tenant.Return()
		}
	}
	t.from, t.why = int8(from), why
}

func (t *Ticket) takeClass(now int64) (from int, why cause.Cause) {
	buckets := t.Limiter.buckets
	class := t.Request.Class
	cost := t.Request.Cost
	if buckets.HoldsPeriod() {
		return t.takeFromShared(now)
	}
	if !t.Queued && buckets.Owed(now, class, cost) && !t.tenant.FarBehind() {
		return -1, cause.Class
	}
	if t.mark.Repeat() && !t.tenant.Fair() {
		if why := t.Limiter.cachedRefusal(t.stripe, now, &t.Request, t.mark.Impatient()); why != cause.None {
			return -1, why
		}
	}
	if t.yields() {
		v := buckets.At(now)
		switch from := t.payer(v); {
		case from == class:
		case from >= 0 && v.Borrow(from, cost):
			return from, cause.None
		case t.tenant.Fair() && v.Recall(class):
			return t.takeClass(now)
		default:
			why := t.yieldCause(v)
			t.beginBackoff(now, why)
			return -1, why
		}
	}
	return buckets.Take(t.stripe, now, class, cost)
}

// yields reports whether the request may have to leave tokens in the bucket for other requests. In
// a fair class, a request leaves tokens for tenants that have received less service. In other
// classes, an early retry leaves tokens for new requests.
func (t *Ticket) yields() bool { return t.tenant.Fair() || t.mark.Repeat() }

// payer returns the class that can pay for a request that must leave a reserve in the bucket, or
// -1.
func (t *Ticket) payer(v bucket.View) int {
	if t.tenant.Fair() {
		return t.tenant.Payer(v)
	}
	return t.mark.Payer(v, t.Request.Class, t.Request.Cost)
}

// yieldCause returns the cause of refusal for a request that had to leave tokens for other
// requests, and that no class can pay for. The cause is FairShare or Repeat only if the buckets do
// hold enough tokens for the request itself.
func (t *Ticket) yieldCause(v bucket.View) cause.Cause {
	if why := v.RefusalCause(t.Request.Class, t.Request.Cost); why != cause.Class {
		return why
	}
	switch _, why := v.Check(t.Request.Class, t.Request.Cost, nil); {
	case why != cause.None:
		return why
	case t.tenant.Fair():
		return cause.FairShare
	}
	return cause.Repeat
}

// ownWait, passed to count, means that the client's Retry-After is computed from this ticket alone.
const ownWait time.Duration = -1

// count records the outcome. dominant is the cost under dominant resource fairness, in micro-units.
// If the request was refused, a retry within the duration wait will count as an early retry.
func (t *Ticket) count(now, dominant int64, wait time.Duration) {
	l := t.Limiter
	r := &t.Request
	again := t.mark.Repeat()
	t.counted = r.Cost
	if t.why != cause.None {
		t.why = l.attributeToOrigin(now, t.why)
	}
	if t.Waits && !t.OK() || t.Deferred() {
		t.tenant.CountAgain(now, int(t.core), t.why)
		return
	} else if t.Waits && t.stripe != nil {
		l.waited[r.Class].served(t.size())
	}
	if t.why != cause.None && t.why != cause.Sibling {
		t.tenant.RecordRefusal(now, r.Name)
	}
	if t.why != cause.None && t.stripe != nil {
		l.recordRefusal(now, r.Class, t.why)
	}
	switch {
	case t.why == cause.None:
		t.tenant.CountAdmitted(now, int(t.core), dominant, t.mark)
		t.stripe.CountAdmitted(l.buckets, r.Cost, again, int(t.from) != r.Class)
		if t.mark.Known() {
			t.mark.Admitted(now)
		}
	case t.stripe == nil || r.Cost < 1: // an invalid request is not counted
	case !t.countRefusedTenant(now, again): // over the tenant's own limit, so not demand of the class
	case again:
		t.stripe.CountRefused(l.buckets, t.size(), true)
		t.mark.RefusedAgain()
	default:
		t.stripe.CountRefused(l.buckets, t.size(), false)
		if r.Client != 0 && l.repeats != nil {
			if wait == ownWait {
				wait = t.RetryAfter(now)
			}
			l.repeats.Refused(now, l.repeatKey(r), t.mark, wait)
		}
	}
}

// countRefusedTenant counts a refusal at its full size, and reports whether it is demand of the class.
func (t *Ticket) countRefusedTenant(now int64, again bool) (demand bool) {
	if more := t.size() - t.Request.Cost; more > 0 {
		t.tenant.CountMoreRefused(t.why, more, again)
	}
	return t.tenant.CountRefused(now, t.why, again)
}
