package keycheck

import (
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/queue"
)

// Waiter decides whether a refused request may wait, for how long, and in which order. See also order.go,
// supply.go and classes.go.
type Waiter struct {
	*ledger
	attempt Attempt // of the latest Pay

	// KeepRefusal sets these to ClassWait and queuesFor of the request without its clearance.
	unclearedWait   time.Duration
	unclearedQueues []uint64
}

// Waiter returns the check's waiter, which is valid until Close. That of a nil Check is nil, and never waits.
func (h *Check) Waiter() *Waiter {
	if h == nil {
		return nil
	}
	return &h.waiter
}

// Probed reports whether the latest Pay has only checked the keys.
func (w *Waiter) Probed() bool { return w != nil && w.attempt.Kind == Probe }

// WillWait reports whether the refusal by the latest Pay is provisional.
func (w *Waiter) WillWait() bool {
	switch {
	case w == nil:
		return false
	case w.attempt.WillRetry():
		return true
	case w.attempt.ForStatus && w.AwaitsStatus(): // it waits for the status of its key's earlier requests
		return true
	}
	return w.ClassWait() > 0
}

// AwaitsStatus reports whether Pay refused the request only because earlier requests of its key have
// no status yet.
func (w *Waiter) AwaitsStatus() bool {
	return w != nil && slices.ContainsFunc(w.charges, func(c keylimit.Charge) bool { return c.Refuses() }) &&
		!slices.ContainsFunc(w.charges, func(c keylimit.Charge) bool { return c.Refuses() && !c.AwaitsStatus() })
}

// StatusQueue returns the queue for the requests that wait for a status at a frontend without one.
func (w *Waiter) StatusQueue() *queue.Queue { return &w.statusQueue }

// GiveUp counts a provisional refusal, in place of a final attempt.
func (w *Waiter) GiveUp() { w.metrics().report(false) }

func (w *Waiter) reportFinalRefusal() {
	if !w.WillWait() {
		w.metrics().report(false)
	}
}

// ReportQueued counts a request that enters the wait queue, at each limit that has refused it.
func (w *Waiter) ReportQueued() {
	for i := 0; w != nil && i < len(w.items); i++ {
		it := &w.items[i]
		why := w.refusalOf(it)
		counted := it.outgoing && w.metrics().reported(i, why)
		if why != cause.None && !it.Shadow && !counted {
			it.ReportQueued()
		}
	}
}
