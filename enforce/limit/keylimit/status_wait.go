package keylimit

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
)

const (
	// maxStatusWaiters bounds the requests that wait, and so the load of their attempts on the keys'
	// owners.
	maxStatusWaiters = 1024
	// The time between the attempts of a request doubles from minStatusPoll to maxStatusPoll.
	minStatusPoll, maxStatusPoll = 20 * time.Millisecond, 200 * time.Millisecond
)

// waitingCheck is a check whose request waits while only earlier requests without a status refuse it.
// Middleware has no wait queue, so such requests are admitted in no particular order.
type waitingCheck struct{ *keycheck.Check }

// PayFor implements keyapi.Check.
func (c waitingCheck) PayFor(ctx context.Context, r keyapi.Request) (keyapi.Result, bool) {
	c.WaitsForStatus = true
	result, ok := c.Check.PayFor(ctx, r)
	if ok || !c.AwaitsStatus() {
		return result, ok
	}
	ok = c.retry(ctx)
	return c.Result(), ok
}

func (c waitingCheck) retry(ctx context.Context) bool {
	waiters := c.StatusWaiters.Add(1)
	defer c.StatusWaiters.Add(-1)
	wait, cancel := context.WithTimeout(ctx, keycheck.StatusWait)
	defer cancel()
	for delay := minStatusPoll; waiters <= maxStatusWaiters && wait.Err() == nil; delay = min(2*delay, maxStatusPoll) {
		select {
		case <-time.After(delay/2 + rand.N(delay/2)): // at random, or each round would admit only one batch
			if ok := c.PayAgain(ctx); ok || !c.AwaitsStatus() {
				return ok
			}
		case <-wait.Done():
		}
	}
	c.GiveUp()
	return false
}
