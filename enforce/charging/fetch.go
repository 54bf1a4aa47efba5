package charging

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/queue"
)

// FetchWait has the settings and the outcome of one request's [enforce.Wait].
type FetchWait struct {
	Queue   *queue.Queue
	Most    time.Duration
	Waiting *atomic.Int64 // counts the requests in the queue
	// ForClient is set if nobody serves the request once its connection is closed. That is not so for a
	// check, which a proxy may admit when it gives up.
	ForClient bool
	Resent    bool // see [enforce.Wait]

	// The outcome. Took is 0 if the request did not wait.
	Took   time.Duration
	Ending queue.EndReason
	// Undecided is set if the request was neither admitted nor refused, and must be sent again.
	Undecided bool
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
// may have, it waits for them and calls pay again. Only the last outcome is counted.
//
// The request keeps what it holds meanwhile, such as the charges to its keys. So a request that a
// key limit refuses never gets here, and costs no second decision.
func (bill *Bill) PayOrFetch(ctx context.Context, w *FetchWait, pay func() (admitted bool)) (admitted bool) {
	bill.shadowWait = shadowWait{request: ctx, most: w.Most}
	wait := enforce.Wait{Resent: w.Resent}
	try := func() (done bool) {
		step := enforce.TryNow
		for step == enforce.TryNow {
			bill.setMode(wait.Mode())
			admitted = pay()
			step = wait.Next(bill.Decided, bill.tickets(), func() time.Duration { return w.Most })
		}
		return step == enforce.Done
	}
	if !try() {
		call, began := bill.QueueCall(), time.Now()
		call.Stop = httpserver.Leaving(ctx)
		if w.ForClient {
			var stop func()
			ctx, stop = httpserver.WhileQueued(ctx)
			defer stop()
		}
		w.Waiting.Add(1)
		w.Ending = tokenwait.Block(ctx, w.Queue, call, &wait, try)
		w.Waiting.Add(-1)
		w.Took = max(time.Since(began), 1)
		w.Undecided = !admitted && w.Ending == queue.TimedOut && wait.StaysUndecided()
	}
	bill.setMode(enforce.Mode{})
	return admitted
}
