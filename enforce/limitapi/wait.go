package limitapi

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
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

// admitOrWait is admit for a request that may wait.
func (q *request) admitOrWait(ctx context.Context, timeout time.Duration) *problem {
	if p := q.admit(ctx, keycheck.Attempt{Kind: keycheck.First, Ordered: true}); p != nil || q.outcome == allowed {
		return p
	}
	if q.refusal().Remaining(timeout, 0) <= 0 {
		return q.admit(ctx, keycheck.Attempt{Kind: keycheck.Final})
	}
	queued := &queuedRequest{request: q, ctx: ctx}
	wait := waiting.Wait{
		Request: queued, Budgets: charging.Queued{Biller: q.biller, Bill: &q.bill}, Queue: q.deps.Queue,
		Entry: q.queueEntry(), Began: time.Now(), Max: timeout, Gauge: &q.waiting,
	}
	wait.Entry.Stop = httpserver.Leaving(ctx)
	connected, stop := httpserver.WhileQueued(ctx)
	defer stop()
	result := wait.Run(connected)
	q.waited = result.Took
	switch {
	case result.End == queue.Canceled:
		return callerLeft()
	case result.End == queue.Stopped:
		return unavailable("this node is stopping")
	case result.EarlyByKey, result.EarlyByBudget:
		q.keyRefused = result.EarlyByKey
	}
	return queued.problem
}

func (q *request) queueEntry() queue.Call { return waiting.Entry(q.bill.QueueCall(), q.check) }

func (q *request) refusal() waiting.Refusal {
	r := q.bill.Refusal(q.check, q.keyRefused, q.budgetsRefuseLonger)
	r.Cold = q.deps.Queue.Cold()
	return r
}

// queuedRequest implements [waiting.Request].
type queuedRequest struct {
	*request
	ctx     context.Context
	problem *problem // of the latest attempt
}

func (q *queuedRequest) Try(attempt keycheck.Attempt) waiting.Outcome {
	q.problem = q.admit(q.ctx, attempt)
	if q.problem != nil || q.outcome == allowed {
		return waiting.Decided
	}
	return waiting.Refused
}

func (q *queuedRequest) Refusal() waiting.Refusal { return q.refusal() }
