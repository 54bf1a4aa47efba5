// Package waiting is the loop of a queued request, for every frontend whose requests have key limits or may
// wait longer than a fetch of tokens: the proxy, the limit API, Go's key limits and middleware, and shadow mode.
//
// # Model
//
// A frontend makes the first attempt itself, so that a request which need not wait allocates nothing. If
// [Refusal.Remaining] shows that waiting can help, it calls [Wait.Run], which does the following:
//
//  1. It adds the request to its node's queue (package queue), and announces it to the other nodes at which
//     requests wait for the same keys.
//  2. Whenever it is the request's turn, it has the frontend make another attempt.
//  3. After each refusal, it registers the request for tokens from peers ([enforce.Wait]). It also passes to
//     the queue the time of the next attempt, and the most that the limits can admit from now on.
//  4. If the request is not admitted, it has the refusal counted: by a final attempt, or without one if the
//     queue has predicted that the request cannot be admitted in time.
//
// The frontend receives a [keycheck.Attempt] for each attempt, and passes it on to its keys and budgets. All
// attempts except the final one are provisional, so a request is counted once.
//
// A request that has only budgets and needs nothing but their tickets uses package tokenwait instead, whose
// decisions the simulator shares.
//
// A Wait belongs to the goroutine of its request.
package waiting

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/queue"
)

// Request is a frontend's request whose latest attempt was refused.
type Request interface {
	// Try makes an attempt. Its outcome is ignored for the final one.
	Try(keycheck.Attempt) Outcome
	// Refusal describes the latest attempt.
	Refusal() Refusal
}

// Outcome is the result of an attempt in the queue.
type Outcome uint8

// The outcomes.
const (
	Refused  Outcome = iota // a limit has refused the request
	Decided                 // the request is admitted, or has failed for another reason than a limit
	Hopeless                // a limit has refused it, and the frontend does not let it wait for that limit
	Busy                    // the frontend is at its limit of requests in flight, and has made no attempt
)

// Wait has the settings of one request's wait.
type Wait struct {
	Request Request
	Budgets Budgets // nil if the request has only key limits
	Queue   *queue.Queue
	// Entry describes the request to the queue; see [Entry]. Run sets its Most and Needs.
	Entry queue.Call
	// Began is when the first attempt was refused.
	Began time.Time
	// Max is the wait that is configured or requested. With 0, the request waits only for a node that has just
	// started, or for a shared bucket that holds a period.
	Max time.Duration
	// Timeout ends the wait earlier than Max and the refusals would. 0 means none.
	Timeout time.Duration
	// ForClass is set if the request waits only for its class of a key limit.
	ForClass bool
	// NoFinalAttempt is set if the frontend concludes an unsuccessful wait itself.
	NoFinalAttempt bool
	// Gauge counts the requests in the queue. It may be nil.
	Gauge *atomic.Int64

	attempt keycheck.Attempt // the next one in the queue
	tokens  enforce.Wait
	decided bool
}

// Result says how a wait has ended.
type Result struct {
	// End is why the request has left the queue. It is queue.Done also if further waiting could not help.
	End queue.EndReason
	// Took is the time until then, and is positive.
	Took time.Duration
	// Decided is set if an attempt in the queue had the outcome Decided.
	Decided bool
	// EarlyByKey or EarlyByBudget is set if the request was refused and counted without a final attempt, which
	// could have taken the capacity of the requests ahead of it.
	EarlyByKey, EarlyByBudget bool
}

// Entry adds a request's keys to the description of its budgets. Requests with the same limits share one lane of
// the queue, whatever their frontend.
func Entry(budgets queue.Call, keys *keycheck.Check) queue.Call {
	budgets.Keys = keys.Identity()
	budgets.Tenant = cmp.Or(budgets.Tenant, budgets.Keys)
	return budgets
}

// Run blocks until the request is admitted or its wait ends. If ctx ends or Entry.Stop is closed, the
// request gets no final attempt, and is not counted.
func (w *Wait) Run(ctx context.Context) Result {
	if w.Budgets == nil {
		w.Budgets = noBudgets{}
	}
	end, short := w.stayInQueue(ctx)
	r := Result{End: end, Took: max(time.Since(w.Began), 1), Decided: w.decided}
	if r.Decided || end == queue.Canceled || end == queue.Stopped {
		return r
	}
	if end == queue.Infeasible {
		r.EarlyByKey = w.Request.Refusal().Keys.Waiter().RefuseFor(short)
		r.EarlyByBudget = !r.EarlyByKey && w.Budgets.RefuseFor(short)
	}
	if !r.EarlyByKey && !r.EarlyByBudget && !w.NoFinalAttempt {
		w.Request.Try(keycheck.Attempt{Kind: keycheck.Final})
	}
	return r
}

func (w *Wait) stayInQueue(ctx context.Context) (queue.EndReason, queue.Shortfall) {
	first, entry := w.Request.Refusal(), w.Entry
	entry.Most = cmp.Or(w.Timeout, first.Remaining(w.Max, 0)) - time.Since(w.Began)
	if w.Max > 0 {
		entry.Needs = w.Budgets.AppendNeeds(first.Keys.Waiter().AppendNeeds(nil))
	}
	first.Keys.Waiter().ReportQueued()

	w.attempt = keycheck.Attempt{Kind: keycheck.Queued, Ordered: w.Max > 0, ForClass: w.ForClass}
	if w.ForClass {
		leave, joined, mayWait := first.Keys.Waiter().JoinClassQueues()
		defer leave()
		if !mayWait {
			return queue.Done, queue.Shortfall{}
		}
		// Without an order, a download at the key's owner would take every token. The brief waits in a
		// flooded class are too many to announce.
		w.attempt.Ordered = joined
	}
	if w.attempt.Ordered {
		place, dequeue := first.Keys.Waiter().Enqueue(entry.LaneKey)
		defer dequeue()
		w.attempt.Place = place
	}
	if w.Gauge != nil {
		w.Gauge.Add(1)
		defer w.Gauge.Add(-1)
	}
	w.tokens.Explicit = true
	defer w.tokens.End()
	defer w.Budgets.EndWait()
	return w.Queue.Wait(ctx, entry, func(depth queue.Depth) queue.AttemptResult { return w.takeTurn(ctx, depth) })
}

// takeTurn makes the attempt of a request that is first in its lane.
func (w *Wait) takeTurn(ctx context.Context, depth queue.Depth) queue.AttemptResult {
	w.tokens.Turn(depth)
	w.attempt.Behind = w.tokens.Behind()
	switch w.Request.Try(w.attempt) {
	case Decided:
		w.decided = true
		w.tokens.Served()
		return queue.AttemptResult{Done: true}
	case Hopeless:
		return queue.AttemptResult{Done: true}
	case Busy:
		return queue.AttemptResult{Shared: true, RetryAfter: enforce.FetchPoll}
	default:
		return w.planRetry(ctx, w.Request.Refusal())
	}
}

// planRetry returns when a request that was refused again should retry, and the supplies of its limits. From
// those, the queue predicts which requests cannot be admitted in time.
func (w *Wait) planRetry(ctx context.Context, r Refusal) queue.AttemptResult {
	waited := time.Since(w.Began)
	if r.Remaining(w.Max, waited) <= 0 {
		return queue.AttemptResult{Done: true}
	}
	outlook := r.outlook(waited)
	next := queue.AttemptResult{RetryAfter: outlook.Expected}
	if r.ByKey {
		w.tokens.End() // it must not keep tokens from requests that could use them
	} else {
		next = w.Budgets.Lead(&w.tokens, outlook, waited)
	}
	switch {
	case w.Max == 0:
	case waited < keycheck.SettleTime && !r.Keys.Empty():
		next.RetryAfter = min(next.RetryAfter, keycheck.SettleTime-waited)
	case r.Cold: // the node may still receive a full bucket with its first share
		next.Supplies = r.Keys.Waiter().AppendSupplies(ctx, nil)
	default:
		next.Supplies = w.Budgets.AppendSupplies(r.Keys.Waiter().AppendSupplies(ctx, nil))
	}
	return next
}
