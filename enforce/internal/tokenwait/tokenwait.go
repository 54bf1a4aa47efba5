// Package tokenwait blocks a goroutine while its request waits for tokens. [enforce.Wait]
// makes every decision of that wait. This package adds the timers, the order of the requests, and the
// caller's context.
package tokenwait

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/queue"
)

// Block queues a request whose first attempt has begun the wait w, and calls try whenever it is the
// request's turn. When Block returns, the request is no longer registered, and has been counted unless
// it stays undecided. If ctx has ended, the outcome of the latest attempt stands.
func Block(ctx context.Context, q *queue.Queue, call queue.Call, w *enforce.Wait, try func() (done bool)) queue.EndReason {
	defer w.End() // in case try panics
	call.Most = w.Most()
	ending, _ := q.Wait(ctx, call, func(depth queue.Depth) queue.AttemptResult {
		w.Turn(depth)
		if try() {
			return queue.AttemptResult{Done: true}
		}
		return w.Retry()
	})
	switch {
	case ending == queue.Canceled, ending == queue.Infeasible: // a last attempt could take the tokens of those ahead
		w.Abandon()
	case ending == queue.TimedOut && w.StaysUndecided():
	case ending != queue.Done:
		w.GiveUp()
		try()
	case w.Late():
		return queue.TimedOut
	}
	return ending
}

// Call describes a request with at least one ticket to the queue. pool must identify the tickets'
// classes by name, so that the request keeps its position when the limiters are replaced.
func Call(pool uint64, ts []enforce.Ticket) queue.Call {
	first := &ts[0].Request
	call := queue.Call{LaneKey: queue.LaneKey{Pool: pool, Tenant: first.Tenant, PoolIsFair: true}, Class: first.Class}
	for i := range ts {
		call.Cost += ts[i].Request.Cost
		call.PoolIsFair = call.PoolIsFair && ts[i].Limiter.Fair(ts[i].Request.Class)
	}
	return call
}

// Left returns the time until ctx's deadline, or enforce.FetchWaitMax if it has none.
func Left(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return enforce.FetchWaitMax
}

// BeforeResponse is Left for a server. Like a key limit, it leaves a third of the time until the
// deadline for the response.
func BeforeResponse(ctx context.Context) time.Duration {
	left := Left(ctx)
	if _, ok := ctx.Deadline(); ok {
		return left - left/3
	}
	return left
}

// BeforeSending returns how long a request may wait if it has the time left to be sent and answered. In an
// overloaded queue, each request is admitted just before its wait ends. Without a reserve, all admitted requests
// would use the limit and then time out.
func BeforeSending(left time.Duration) time.Duration { return left / 2 }
