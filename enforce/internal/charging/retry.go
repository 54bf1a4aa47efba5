package charging

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/queue"
)

const (
	// maxColdWait is how long a request may wait for a newly started node to receive its first
	// share of the budget. It is longer than the start-up period during which the wait queue
	// reports Cold.
	maxColdWait = 4 * time.Second
	// MinPollInterval is the shortest time between attempts. The node's share can rise without a
	// notification, so the request at the head of the queue retries at least every maxPollInterval,
	// and more often early in its wait.
	MinPollInterval, maxPollInterval = 5 * time.Millisecond, 100 * time.Millisecond
)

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

func (r Refusal) forecast(bill *Bill, keys *keycheck.Check) Forecast {
	if !r.ByKey {
		return bill.Forecast()
	}
	o := Forecast{OwnLimit: true}
	o.Earliest, o.Expected, o.Never = keys.Outlook(r.Waited)
	if r.BudgetsLonger {
		budgets := bill.Forecast()
		o.Never, o.Earliest = budgets.Never, max(o.Earliest, budgets.Earliest)
	}
	return o
}

func (r Refusal) remaining(o Forecast) time.Duration {
	limit := max(r.MaxWait, o.FetchWait)
	if r.Cold && !r.ByKey {
		limit = max(limit, maxColdWait)
	}
	if o.Never || o.Earliest > limit-r.Waited {
		return 0
	}
	return limit - r.Waited
}

// NextAttempt tells the wait queue when a queued request that was refused again should retry. It
// adds the capacity of the request's limits, from which the queue predicts which requests cannot be
// admitted in time.
func (b *Biller) NextAttempt(ctx context.Context, bill *Bill, keys *keycheck.Check, r Refusal, depth queue.Depth) queue.AttemptResult {
	o := r.forecast(bill, keys)
	if r.remaining(o) <= 0 {
		return queue.AttemptResult{Done: true}
	}
	next := queue.AttemptResult{RetryAfter: o.Expected}
	if !r.ByKey {
		next = queue.AttemptResult{Shared: !o.OwnLimit, Fair: o.Fair, RetryAfter: min(o.Expected, max(r.Waited/4, MinPollInterval), maxPollInterval)}
		if o.FetchWait > r.Waited {
			next.RetryAfter = min(next.RetryAfter, MinPollInterval)
		}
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
	if !r.ByKey {
		bill.ReportWaiting(o, next.RetryAfter, depth, r.Cold)
	}
	return next
}
