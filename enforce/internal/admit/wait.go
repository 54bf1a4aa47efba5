package admit

import "github.com/subak-io/subak/enforce/internal/cause"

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
	r := &t.Request
	r.Client = 0 // work that waits is no repeat
	if t.resolve(now) {
		t.take(now)
		t.tenant.CountAgain(now, int(t.core), t.why)
	}
	if t.why == cause.None {
		t.Limiter.waited[r.Class].Add(r.Cost) // first, so that Repeats never takes it for one
		t.stripe.CountAdmitted(r.Cost, true, int(t.from) != r.Class)
	}
	return t.OK()
}
