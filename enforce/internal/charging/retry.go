package charging

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/queue"
)

// maxColdWait is how long a request may wait for a newly started node to receive its first
// share of the budget. It is longer than the start-up period during which the wait queue
// reports Cold.
const maxColdWait = 4 * time.Second

// Refusal describes the last admission attempt of a request that may wait.
type Refusal struct {
	// ByKey is set if a key limit refused the request, and BudgetsLonger if the budgets would have
	// refused it for even longer.
	ByKey, BudgetsLonger bool
	Cold                 bool          // see queue.Queue.Cold
	MaxWait              time.Duration // as configured or requested; may be 0
	Waited               time.Duration
}

// RemainingWait returns how much longer the request may wait, or 0 if waiting cannot help.
func (r Refusal) RemainingWait(bill *Bill, keys *keycheck.Check) time.Duration {
	return r.remaining(r.forecast(bill, keys))
}

func (r Refusal) forecast(bill *Bill, keys *keycheck.Check) admit.Outlook {
	if !r.ByKey {
		return bill.Forecast()
	}
	o := admit.Outlook{OwnLimit: true}
	o.Earliest, o.Expected, o.Never = keys.Outlook(r.Waited)
	if r.BudgetsLonger {
		budgets := bill.Forecast()
		o.Never, o.Earliest = budgets.Never, max(o.Earliest, budgets.Earliest)
	}
	return o
}

func (r Refusal) remaining(o admit.Outlook) time.Duration {
	limit := max(r.MaxWait, o.FetchWait)
	if r.Cold && !r.ByKey {
		limit = max(limit, maxColdWait)
	}
	if !o.Allows(limit - r.Waited) {
		return 0
	}
	return limit - r.Waited
}

// Await is the explicit wait of a refused bill. It calls try in each of the request's turns, which must return
// the result of [Biller.NextAttempt] if the request is refused again.
func (bill *Bill) Await(ctx context.Context, q *queue.Queue, call queue.Call, try func(*admit.Wait) queue.AttemptResult) (queue.EndReason, queue.Shortfall) {
	wait := admit.Wait{Explicit: true}
	defer wait.End()
	defer bill.SetQueued(false)
	return q.Wait(ctx, call, func(depth queue.Depth) queue.AttemptResult {
		bill.SetQueued(true)
		wait.Turn(depth)
		next := try(&wait)
		if next.Done {
			wait.Served()
		}
		return next
	})
}

// NextAttempt tells the wait queue when a queued request that was refused again should retry. It
// adds the capacity of the request's limits, from which the queue predicts which requests cannot be
// admitted in time.
func (b *Biller) NextAttempt(ctx context.Context, bill *Bill, keys *keycheck.Check, r Refusal, wait *admit.Wait) queue.AttemptResult {
	o := r.forecast(bill, keys)
	if r.remaining(o) <= 0 {
		wait.End()
		return queue.AttemptResult{Done: true}
	}
	next := queue.AttemptResult{RetryAfter: o.Expected}
	if r.ByKey {
		wait.End()
	} else {
		o.Cold = r.Cold
		next = wait.Lead(bill.Decided, bill.tickets(), o, r.Waited)
	}
	switch {
	case r.MaxWait == 0:
	case r.Waited < keycheck.SettleTime && !keys.Empty():
		next.RetryAfter = min(next.RetryAfter, keycheck.SettleTime-r.Waited)
	case r.Cold: // the node may still receive a full bucket with its first share
		next.Supplies = keys.AppendSupplies(ctx, nil)
	default:
		next.Supplies = b.AppendSupplies(keys.AppendSupplies(ctx, nil), bill)
	}
	return next
}
