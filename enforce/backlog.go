package enforce

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/wide"
)

// Offer counts a request as demand without deciding on it, for one that is refused because others wait. It counts nothing and returns false if
// the request is invalid, or if one of the tenant's own limits would refuse it.
func (t *Ticket) Offer(now int64) (counted bool) {
	if !t.resolve(now) || !t.tenant.Offer(now) {
		return false
	}
	t.stripe.CountRefused(t.Limiter.buckets, t.Request.Cost, false)
	return true
}

// A request in a frontend's queue is decided repeatedly with [Ticket.Waits] set, so it is
// counted only once, with its final outcome. Until then, ReportWaiting counts it as demand.

const (
	// awaitedFor is how long the queue length passed to ReportWaiting stays valid. It spans a few
	// admission attempts, and lasts until the demand estimate includes the clients that retry.
	awaitedFor = int64(500 * time.Millisecond)
	// reportPrecedence is how long a reported backlog cannot be replaced by a smaller one from
	// another queue.
	reportPrecedence = awaitedFor / 2
)

// ReportWaiting counts the calls that are queued behind a refused ticket as demand, until the next
// admission attempt. rest is the time until that attempt. Each queued call counts as if it were
// retried at the interval of retriedEvery. inLane is the number of queued calls of the ticket's tenant,
// and inPool the number of all queued calls.
func (t *Ticket) ReportWaiting(now int64, rest time.Duration, inLane, inPool int) {
	if !t.valid() {
		return
	}
	cost, w := t.size(), &t.Limiter.waited[t.Request.Class]
	t.refreshTenant(false)
	t.tenant.AddWaitingDemand(max(wide.MulDiv(cost*int64(inLane), int64(rest), int64(t.retriedEvery()), bucket.MaxCost), 1))
	if t.why.OfTenant() {
		w.tenantLimitedAt.Store(now | 1)
	} else if units := cost * int64(inPool); units >= w.backlog.Load() || now-w.reportedAt.Load() > reportPrecedence {
		w.backlog.Store(units)
		w.reportedAt.Store(now | 1)
	}
	t.Limiter.buckets.Notify()
}

// retriedEvery is usually a second. But in a bucket that holds a period, one call may cost several seconds of its
// tenant's share. A tenant that is not behind would then stay above its share only because it waits, so its calls
// count once in a period. Those of a tenant that is behind must draw the rate to their node.
func (t *Ticket) retriedEvery() time.Duration {
	if advice := t.Limiter.deficits[t.Request.Class].advice.Load(); advice != nil && t.Limiter.HoldsPeriod() && !t.standing().Behind {
		return max(advice.Period, time.Second)
	}
	return time.Second
}

// served subtracts an admitted request from the backlog, so that a short queue stops counting as
// demand once it has drained.
func (w *waited) served(cost int64) {
	if units := w.backlog.Load(); units > 0 {
		w.backlog.CompareAndSwap(units, max(units-cost, 0)) // fails only if the backlog was just updated, as by ReportWaiting
	}
}

// ReportWaitingCold records that the queued requests are waiting because this node has just started
// and has no share of the budget yet. Call it after ReportWaiting.
func (t *Ticket) ReportWaitingCold(now int64) {
	if t.valid() {
		t.Limiter.waited[t.Request.Class].coldAt.Store(now | 1)
		t.Limiter.buckets.Notify()
	}
}

// Queue describes the requests that recently waited for a class because their callers asked to.
type Queue struct {
	// Units is the total cost of the requests that wait for the class's tokens.
	Units int64
	// ByTenant means that requests wait for their tenant's own limit. Cold means that they wait for
	// the node's first share.
	ByTenant, Cold bool
	// Registered is the total cost of those requests that are first in their queues; see [Wait.Lead].
	Registered int64
	// Withheld and WithheldRepeats are the units per second that paused connections would request.
	Withheld, WithheldRepeats int64
}

// Awaited returns the queue state that was recently passed to ReportWaiting.
func (l *Limiter) Awaited(now int64, class int) (q Queue) {
	if !l.Has(class) {
		return q
	}
	w := &l.waited[class]
	q.Registered = l.buckets.Waiters(class).Explicit()
	q.Withheld, q.WithheldRepeats = l.withheld[class].fresh.Load(), l.withheld[class].repeats.Load()
	recent := func(at *atomic.Int64) bool { return at.Load() != 0 && now-at.Load() < awaitedFor }
	q.ByTenant, q.Cold = recent(&w.tenantLimitedAt), recent(&w.coldAt)
	if recent(&w.reportedAt) {
		q.Units = w.backlog.Load()
	}
	return q
}
