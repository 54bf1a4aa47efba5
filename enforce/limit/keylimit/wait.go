package keylimit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/queue"
)

// noDeadline is the longest wait of a call whose context has no deadline.
const noDeadline = 10 * 365 * 24 * time.Hour

// Wait is like [Limits.Decide], but blocks until the call is admitted. The callers with the same key are
// served in order, also across nodes. Decide and the middleware do not queue behind them.
//
// The call is admitted exactly if the error is nil. Besides the errors of Decide and of the context, Wait returns
// [limit.ErrDeadline] as soon as the key's limit cannot admit the call before the context's deadline,
// [limit.ErrCrowded] if the queue is full, and [limit.ErrCost] or [limit.ErrBlocked] if waiting cannot help.
//
// In a long queue, a call is admitted just before its deadline. If the work itself needs time, pass a context
// with an earlier deadline than the work's.
func (l *Limits) Wait(ctx context.Context, call Call, key ...string) (Decision, error) {
	if err := ctx.Err(); err != nil {
		return Decision{}, err
	}
	check, err := l.open(call, key)
	if err != nil {
		return Decision{}, err
	}
	attempt := keycheck.Attempt{Kind: keycheck.First, Ordered: true}
	if l.queue.HasLane(l.entry(check).LaneKey) {
		attempt.Kind = keycheck.Probe
	}
	refused := !check.Pay(ctx, attempt)
	if !refused && !check.Waiter().Probed() {
		return conclude(check, call, true), nil
	}
	// The copy of key keeps the arguments of the calls that do not wait on the stack.
	w := &waiter{limits: l, ctx: ctx, call: call, key: slices.Clone(key), check: check, refused: refused}
	w.wait()
	if w.check == nil {
		return Decision{}, w.err
	}
	return conclude(w.check, call, w.err == nil), w.err
}

func (l *Limits) entry(check *keycheck.Check) queue.Call {
	return waiting.Entry(queue.Call{Stop: l.done}, check)
}

// waiter is a call of Wait whose first attempt has not admitted it. It implements [waiting.Request].
type waiter struct {
	limits *Limits
	ctx    context.Context
	call   Call
	key    []string

	check   *keycheck.Check // of the latest attempt; nil if the call is invalid
	refused bool            // by that check
	err     error           // why the wait has failed
}

// Try opens a new check for each attempt, so that the call follows a change of the limit.
func (w *waiter) Try(attempt keycheck.Attempt) waiting.Outcome {
	w.check.Close()
	w.check, w.err = w.limits.open(w.call, w.key)
	if w.err != nil {
		return waiting.Decided
	}
	w.refused = !w.check.Pay(w.ctx, attempt)
	if w.refused {
		return waiting.Refused
	}
	return waiting.Decided
}

func (w *waiter) Refusal() waiting.Refusal { return waiting.Refusal{Keys: w.check, ByKey: w.refused} }

// wait queues the refused call, and sets w.err unless it is admitted.
func (w *waiter) wait() {
	most := w.maxWait()
	if w.Refusal().Remaining(most, 0) <= 0 {
		w.giveUp(w.whyHopeless())
		return
	}
	wait := waiting.Wait{Request: w, Queue: w.limits.queue, Entry: w.limits.entry(w.check), Began: time.Now(), Max: most, NoFinalAttempt: true}
	switch result := wait.Run(w.ctx); {
	case result.Decided:
	case result.EarlyByKey:
		w.fail(limit.ErrDeadline)
	case result.End == queue.Stopped:
		w.err = limit.ErrClosed
	case result.End == queue.Full:
		w.giveUp(limit.ErrCrowded)
	default:
		w.giveUp(w.whyHopeless())
	}
}

// maxWait returns how long the call may stay in the queue. In an overloaded queue, the first call is always about
// to expire. So the wait ends early enough for an attempt to finish, or every attempt would be abandoned.
func (w *waiter) maxWait() time.Duration {
	deadline, ok := w.ctx.Deadline()
	if !ok {
		return noDeadline
	}
	left := time.Until(deadline)
	return left - min(w.check.Waiter().AttemptTime(), left/2)
}

func (w *waiter) whyHopeless() error {
	switch why := w.check.Outcome().Result().Limit.Cause; {
	case w.ctx.Err() != nil:
		return w.ctx.Err()
	case why == cause.Blocked:
		return limit.ErrBlocked
	case why.Final():
		return limit.ErrCost
	}
	return limit.ErrDeadline
}

// giveUp ends the wait, and counts the latest attempt's refusal.
func (w *waiter) giveUp(err error) {
	w.check.Waiter().GiveUp()
	w.fail(err)
}

func (w *waiter) fail(err error) {
	w.err = fmt.Errorf("keylimit: %s: %w", w.call.Limit, err)
}
