package limit

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
)

// Reservation is the result of [Class.Reserve].
type Reservation struct {
	ticket   [1]enforce.Ticket
	ok       bool
	delay    time.Duration
	returned atomic.Bool
}

// reserve takes n units. If others is set, other callers are waiting for tokens, and the
// reservation is refused.
func reserve(t handle, n int64, others bool) *Reservation {
	r := &Reservation{}
	ticket, now := &r.ticket[0], int64(0)
	if others {
		ticketOf(ticket, t, n)
		now = t.readClock()
		ticket.Offer(now)
	} else {
		_, now = decide(ticket, t, n)
		r.ok = ticket.OK()
	}
	if !r.ok {
		r.delay = ticket.StaggeredRetryAfter(now)
	}
	return r
}

// OK reports whether the work may be done.
func (r *Reservation) OK() bool { return r.ok }

// Delay returns how long to wait before calling Reserve again, or 0 if it succeeded.
func (r *Reservation) Delay() time.Duration { return r.delay }

// Cancel returns the reserved tokens to the buckets that paid, up to their size. Further
// calls do nothing. The tokens are lost if a configuration change has replaced the limiter.
func (r *Reservation) Cancel() {
	if r.ok && !r.returned.Swap(true) {
		enforce.RefundAll(r.ticket[:])
	}
}
