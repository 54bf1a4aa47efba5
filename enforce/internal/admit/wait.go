package admit

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/wide"
)

// Work that waits for tokens counts as demand once, when it arrives. Again charges it later.
// So peers learn of the demand early, and nothing is counted twice.

// Offer counts a request as demand without deciding on it. It counts nothing and returns false
// if the request is invalid, or if the tenant's own bound or limit would refuse it.
func (t *Ticket) Offer(now int64) (counted bool) {
	if !t.resolve(now) || !t.tenant.Offer(now) {
		return false
	}
	t.stripe.CountRefused(t.Request.Cost, false)
	return true
}

// Again decides on a request that was offered or refused before. It counts only an admission,
// so it can be polled.
func (t *Ticket) Again(now int64) bool {
	t.Request.Client = 0 // work that waits is no repeat
	if t.resolve(now) {
		t.take(now)
		t.countAgain(now)
	}
	return t.OK()
}

func (t *Ticket) countAgain(now int64) {
	r := &t.Request
	t.tenant.CountAgain(now, int(t.core), t.why)
	if t.why == cause.None {
		t.Limiter.waited[r.Class].units.Add(r.Cost) // first, so that Repeats never takes it for one
		t.stripe.CountAdmitted(r.Cost, true, int(t.from) != r.Class)
	}
}

// A request in a reverse proxy's queue is decided again and again with [Ticket.Waits] set, so it
// counts once, by how it ends. Until then it is demand through Press.

const (
	// awaitedFor outlasts a few looks, and lets the estimate of demand see the clients that come back.
	awaitedFor = int64(500 * time.Millisecond)
	// For so long a press stands against the smaller ones of other queues.
	reportPrecedence = awaitedFor / 2
)

// ReportWaiting makes a refused ticket's queue demand until its next look, which comes after rest: as if
// each call asked again once a second. inLane calls are the tenant's, and inPool are all.
func (t *Ticket) ReportWaiting(now int64, rest time.Duration, inLane, inPool int) {
	if !t.valid() {
		return
	}
	cost, w := t.Request.Cost, &t.Limiter.waited[t.Request.Class]
	t.refreshTenant(false)
	t.tenant.AddWaitingDemand(max(wide.MulDiv(cost*int64(inLane), int64(rest), int64(time.Second), bucket.MaxCost), 1))
	if t.why.OfTenant() {
		w.tenantLimitedAt.Store(now | 1)
	} else if units := cost * int64(inPool); units >= w.backlog.Load() || now-w.reportedAt.Load() > reportPrecedence {
		w.backlog.Store(units)
		w.reportedAt.Store(now | 1)
	}
}

// served takes an admitted request off the backlog, so that a short queue asks no longer than it lasts.
func (w *waited) served(cost int64) {
	if units := w.backlog.Load(); units > 0 {
		w.backlog.CompareAndSwap(units, max(units-cost, 0)) // or a press has told it anew
	}
}

// ReportWaitingCold follows Press at a node that has not had a share yet.
func (t *Ticket) ReportWaitingCold(now int64) {
	if t.valid() {
		t.Limiter.waited[t.Request.Class].coldAt.Store(now | 1)
	}
}

// Queue is what lately waited for a class at a reverse proxy.
type Queue struct {
	// Units wait for the tokens of the class.
	Units int64
	// ByTenant says that requests wait for their tenant's tokens, and Cold for the node's first share.
	ByTenant, Cold bool
}

// Awaited returns what was pressed lately.
func (l *Limiter) Awaited(now int64, class int) (q Queue) {
	if !l.Has(class) {
		return q
	}
	w := &l.waited[class]
	recent := func(at *atomic.Int64) bool { return at.Load() != 0 && now-at.Load() < awaitedFor }
	if q.ByTenant, q.Cold = recent(&w.tenantLimitedAt), recent(&w.coldAt); recent(&w.reportedAt) {
		q.Units = w.backlog.Load()
	}
	return q
}
