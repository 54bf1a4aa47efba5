package keycheck

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
)

// PayFor adds the keys of an HTTP request that a Go program serves, and calls Pay.
func (h *Check) PayFor(ctx context.Context, r keyapi.Request) (result keyapi.Result, ok bool) {
	var f match.Request
	if f.Read(r.HTTP, &match.Trust{Hops: r.TrustedHops}); f.Problem != "" {
		return keyapi.Result{Problem: f.Problem}, false
	}
	f.Header = r.HTTP.Header // include the hop-by-hop headers, since the program's handler sees them too
	if r.Budget != "" {
		h.AddCost(Cost{Budget: r.Budget, Units: max(r.Cost, 1)})
	}
	h.AddRequest(&f, Tenant{Name: r.Tenant})
	if r.Continued {
		h.items = slices.DeleteFunc(h.items, func(it item) bool { return len(it.CountStatus) > 0 })
	} else {
		h.HoldFor = RenewedTTL
	}
	if h.WaitsForStatus = true; h.Pay(ctx) {
		return h.Result(), true
	}
	ok = h.AwaitsStatus() && h.payAfterStatus(ctx)
	return h.Result(), ok
}

const (
	// maxStatusWaiters bounds the requests that wait in payAfterStatus, and so the load of their
	// attempts on the keys' owners.
	maxStatusWaiters = 1024
	// maxStatusPoll bounds the time between the attempts of such a request.
	maxStatusPoll = 200 * time.Millisecond
)

// payAfterStatus repeats Pay for up to StatusWait, while only requests without a status refuse this
// one. Middleware has no wait queue, so the requests are admitted in no particular order.
func (h *Check) payAfterStatus(ctx context.Context) bool {
	waiters := h.statusWaiters.Add(1)
	defer h.statusWaiters.Add(-1)
	wait, cancel := context.WithTimeout(ctx, StatusWait)
	defer cancel()
	for delay := holdPollInterval; waiters <= maxStatusWaiters && wait.Err() == nil; delay = min(2*delay, maxStatusPoll) {
		select {
		case <-time.After(delay/2 + rand.N(delay/2)): // at random, or each round would admit only one batch
			if h.charges = h.charges[:0]; h.Pay(ctx) || !h.AwaitsStatus() {
				return h.ok
			}
		case <-wait.Done():
		}
	}
	h.report(false)
	return false
}
