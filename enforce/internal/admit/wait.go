package admit

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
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

// awaitedFor outlasts a few polls, and lets the estimate of demand see the clients that come back.
const awaitedFor = 500 * time.Millisecond

// AwaitAll reports whether a call would be refused now, and might not be later. If so, it counts
// the call as demand, once however often it is polled, and the decision will not count it again.
// first is false for all polls but the first.
func AwaitAll(now int64, ts []Ticket, first bool) (waits bool) {
	for i := range ts {
		if ts[i].Check(now, ts[:i]); !ts[i].OK() && ts[i].why.Final() {
			return false
		}
		waits = waits || !ts[i].OK()
	}
	for i := 0; waits && i < len(ts); i++ {
		t := &ts[i]
		t.Request.Client = 0
		if !t.offered && (first || !t.why.OfTenant()) { // each offer that a tenant's limit refuses is demand on it
			t.offered = t.Offer(now)
		}
		if t.offered {
			t.Limiter.waited[t.Request.Class].until.Store(now + int64(awaitedFor))
		}
	}
	return waits
}

// Awaited reports whether AwaitAll has lately held up a request of a class.
func (l *Limiter) Awaited(now int64, class int) bool {
	if !l.Has(class) {
		return false
	}
	until := l.waited[class].until.Load()
	return until != 0 && now < until
}
