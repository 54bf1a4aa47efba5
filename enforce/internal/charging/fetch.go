package charging

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/internal/queue"
)

// FetchWait is the wait of one request for tokens from peers; see admit/fetch.go.
type FetchWait struct {
	Queue   *queue.Queue
	Most    time.Duration // at most admit.FetchWaitMax
	Waiting *atomic.Int64 // counts the requests in the queue

	// The outcome. Took is 0 if the request did not wait.
	Took   time.Duration
	Ending queue.EndReason
}

// MayFetch reports whether the request might be allowed to wait for tokens from peers. It is false
// for a flood, which is therefore refused in one attempt.
func (bill *Bill) MayFetch() bool {
	for i := range bill.charges {
		if to := bill.charges[i].To; to.limiter.MayFetch(to.index) {
			return true
		}
	}
	return false
}

// PayOrFetch calls pay, which must pay the bill. If that fails only for lack of tokens that peers
// may have, it waits for them and calls pay again. Only the last outcome is counted, and none if
// the client has left.
//
// The request keeps what it holds meanwhile, such as the charges to its keys. So a request that a
// key limit refuses never gets here, and costs no second decision.
func (bill *Bill) PayOrFetch(ctx context.Context, w *FetchWait, pay func() (admitted bool)) (admitted bool) {
	bill.SetWaits(true)
	if admitted = pay(); !admitted && bill.awaitsTokens(false) {
		admitted = bill.fetchTokens(ctx, w, pay)
	}
	bill.SetWaits(false)
	return admitted || w.Ending != queue.Canceled && pay()
}

// awaitsTokens reports whether every ticket that was refused may wait for tokens from peers. begun
// means that the request is waiting already, so that the limit on waiting requests does not apply.
func (bill *Bill) awaitsTokens(begun bool) bool {
	tickets := bill.tickets()
	for i := range tickets {
		if t := &tickets[i]; refuses(t) && !t.CanFetch(admit.FetchWaitMax) && (!begun || !t.LacksTokens()) {
			return false
		}
	}
	return true
}

func (bill *Bill) fetchTokens(ctx context.Context, w *FetchWait, pay func() bool) (admitted bool) {
	var fetches []admit.Fetch
	fair := true
	register := func() {
		tickets := bill.tickets()
		fetches = slices.Grow(fetches, len(tickets))[:max(len(fetches), len(tickets))]
		for i := range tickets {
			if t := &tickets[i]; refuses(t) {
				t.BeginFetch(&fetches[i])
				fair = fair && t.Limiter.Fair(t.Request.Class)
			}
		}
	}
	register()
	call, began := bill.QueueCall(), time.Now()
	call.Most, call.Stop = w.Most, httpserver.Leaving(ctx)
	w.Waiting.Add(1)
	w.Ending, _ = w.Queue.Wait(ctx, call, func(queue.Depth) queue.AttemptResult {
		if admitted = pay(); admitted || !bill.awaitsTokens(true) {
			return queue.AttemptResult{Done: true}
		}
		register()
		return queue.AttemptResult{Shared: true, Fair: fair, RetryAfter: MinPollInterval}
	})
	w.Waiting.Add(-1)
	w.Took = max(time.Since(began), 1)
	for i := range fetches {
		fetches[i].End()
	}
	return admitted
}
