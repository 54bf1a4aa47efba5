package limitapi

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/internal/queue"
)

// fetchWait is how long a call without "wait" may wait for tokens from peers. The clients give up on
// such a call after a second.
const fetchWait = 500 * time.Millisecond

// pay charges the request to its budgets. If fetches is set, it may wait for tokens from peers.
func (q *request) pay(ctx context.Context, fetches bool) (paid bool, _ *problem) {
	pay := func() bool {
		_, admitted := q.biller.Pay(&q.bill, nil)
		return admitted
	}
	if !fetches || !q.bill.MayFetch() {
		return pay(), nil
	}
	w := charging.FetchWait{Queue: q.deps.Queue, Most: fetchWait, Waiting: &q.waiting, ForClient: true}
	paid = q.bill.PayOrFetch(ctx, &w, pay)
	q.waited = w.Took
	if !paid && w.Ending == queue.Canceled {
		return false, callerLeft()
	}
	return paid, nil
}

// admitOrWait is admit for a request that may wait. Calls and proxied requests with the same limits
// share one lane of the queue.
func (q *request) admitOrWait(ctx context.Context, timeout time.Duration) (p *problem) {
	if p = q.admit(ctx, firstAttempt); p != nil || q.outcome == allowed {
		return p
	}
	if q.refusal(timeout, 0).RemainingWait(&q.bill, q.check) <= 0 {
		return q.admit(ctx, finalAttempt)
	}
	entry, began := q.queueEntry(), time.Now()
	entry.Most = timeout
	entry.Stop = httpserver.Leaving(ctx)
	entry.Needs = q.bill.AppendNeeds(q.check.AppendNeeds(nil))
	q.check.ReportQueued()
	var dequeue func()
	q.place, dequeue = q.check.Enqueue(entry.LaneKey)
	defer dequeue()
	q.waiting.Add(1)
	queued, stop := httpserver.WhileQueued(ctx)
	defer stop()
	ending, short := q.bill.Await(queued, q.deps.Queue, entry, func(wait *admit.Wait) queue.AttemptResult {
		if p = q.admit(ctx, queuedAttempt); p != nil || q.outcome == allowed {
			return queue.AttemptResult{Done: true}
		}
		return q.biller.NextAttempt(ctx, &q.bill, q.check, q.refusal(timeout, time.Since(began)), wait)
	})
	q.waiting.Add(-1)
	q.place = nil
	q.waited = time.Since(began)
	switch {
	case p != nil || q.outcome == allowed:
		return p
	case ending == queue.Canceled:
		return callerLeft()
	case ending == queue.Stopped:
		return unavailable("this node is stopping")
	case ending == queue.Infeasible && q.refuseFor(short):
		return nil
	}
	return q.admit(ctx, finalAttempt)
}

func (q *request) queueEntry() queue.Call {
	entry := q.bill.QueueCall()
	entry.Keys = q.check.Identity()
	entry.Tenant = cmp.Or(entry.Tenant, entry.Keys)
	return entry
}

func (q *request) refusal(timeout, waited time.Duration) charging.Refusal {
	return charging.Refusal{ByKey: q.keyRefused, BudgetsLonger: q.budgetsRefuseLonger, Cold: q.deps.Queue.Cold(), MaxWait: timeout, Waited: waited}
}

// refuseFor refuses a request whose turn cannot come in time. It gets no final attempt, which could
// take capacity from the requests ahead of it.
func (q *request) refuseFor(short queue.Shortfall) bool {
	q.bill.SetWaits(false)
	q.keyRefused = q.check.RefuseFor(short)
	return q.keyRefused || q.biller.RefuseFor(&q.bill, short)
}
