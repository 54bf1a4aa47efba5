package keylimit

import (
	"context"
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/queue"
)

// noDeadline is the longest wait of a call whose context has no deadline.
const noDeadline = 10 * 365 * 24 * time.Hour

// Wait is like [Limits.Decide], but blocks until the call is admitted. The callers with the same key are
// served in turn, also across nodes. Decide and the middleware do not queue behind them.
//
// The call is admitted exactly if the error is nil. Besides the errors of Decide and of the context, Wait returns
// [limit.ErrDeadline] as soon as the key's limit cannot admit the call before the context's deadline,
// [limit.ErrCrowded] if the queue is full, and [limit.ErrCost] or [limit.ErrBlocked] if waiting cannot help.
func (l *Limits) Wait(ctx context.Context, call Call, key ...string) (Decision, error) {
	if err := ctx.Err(); err != nil {
		return Decision{}, err
	}
	w := waiter{limits: l, call: call, key: key, began: time.Now(), most: noDeadline}
	if deadline, ok := ctx.Deadline(); ok {
		w.most = deadline.Sub(w.began)
	}
	if !w.attempt(ctx) {
		w.queue(ctx)
	}
	if w.check == nil {
		return Decision{}, w.err
	}
	return conclude(w.check, call, w.err == nil), w.err
}

// waiter is one call of Wait.
type waiter struct {
	limits *Limits
	call   Call
	key    []string
	began  time.Time
	most   time.Duration

	check  *keycheck.Check // of the last attempt; nil if the call is invalid
	place  *keycheck.Place // nil until the call is queued
	queued bool
	err    error // why the wait has failed
}

// attempt tries to admit the call, and reports whether the wait is over. Each attempt has its own check, so that
// it follows a change of the limit.
func (w *waiter) attempt(ctx context.Context) (done bool) {
	w.check.Close()
	w.check, w.err = w.limits.open(w.call, w.key)
	if w.err != nil {
		return true
	}
	w.check.WillRetry = true
	w.check.TakesTurns, w.check.Place = true, w.place
	w.check.ProbeOnly = !w.queued && w.limits.queue.HasLane(w.lane()) // do not overtake the queue
	if w.check.Pay(ctx) {
		return !w.check.ProbeOnly
	}
	waited := time.Since(w.began)
	switch earliest, _, never := w.check.Outlook(waited); {
	case never && w.check.Result().Limit.Cause == cause.Blocked:
		w.refuse(limit.ErrBlocked)
	case never:
		w.refuse(limit.ErrCost)
	case earliest > w.most-waited:
		w.refuse(limit.ErrDeadline)
	}
	return w.err != nil
}

func (w *waiter) lane() queue.LaneKey {
	return queue.LaneKey{Tenant: w.check.Identity(), Keys: w.check.Identity()}
}

func (w *waiter) queue(ctx context.Context) {
	w.check.ReportQueued()
	// In an overloaded queue, the first call is always about to expire. Its attempt must have time to finish.
	w.most -= min(w.check.AttemptTime(), w.most/2)
	entry := queue.Call{LaneKey: w.lane(), Most: w.most - time.Since(w.began), Stop: w.limits.done, Needs: w.check.AppendNeeds(nil)}
	place, dequeue := w.check.Enqueue(entry.LaneKey)
	defer dequeue()
	w.place, w.queued = place, true
	ending, short := w.limits.queue.Wait(ctx, entry, func(queue.Depth) queue.AttemptResult {
		if w.attempt(ctx) {
			return queue.AttemptResult{Done: true}
		}
		return w.nextAttempt(ctx)
	})
	switch ending {
	case queue.Done:
	case queue.Canceled:
		w.refuse(ctx.Err())
	case queue.TimedOut:
		w.refuse(context.DeadlineExceeded)
	case queue.Full:
		w.refuse(limit.ErrCrowded)
	case queue.Stopped:
		w.err = limit.ErrClosed
	case queue.Infeasible:
		w.check.RefuseFor(short)
		w.fail(limit.ErrDeadline)
	}
}

func (w *waiter) nextAttempt(ctx context.Context) queue.AttemptResult {
	waited := time.Since(w.began)
	_, retryAfter, _ := w.check.Outlook(waited)
	if waited < keycheck.SettleTime {
		return queue.AttemptResult{RetryAfter: min(retryAfter, keycheck.SettleTime-waited)}
	}
	return queue.AttemptResult{RetryAfter: retryAfter, Supplies: w.check.AppendSupplies(ctx, nil)}
}

// refuse ends the wait, and counts the last attempt's refusal.
func (w *waiter) refuse(err error) {
	w.check.GiveUp()
	w.fail(err)
}

func (w *waiter) fail(err error) {
	w.err = fmt.Errorf("keylimit: %s: %w", w.call.Limit, err)
}
