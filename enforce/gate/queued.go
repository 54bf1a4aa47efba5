package gate

import (
	"context"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/queue"
)

// This file connects the gate's requests to package waiting. Both types here hold a copy of the call during
// the wait. A pointer would move every call to the heap, also those that never wait.

// queuedCall is a proxied request in the queue. It implements [waiting.Request].
type queuedCall struct {
	call
	admitter *admitter
	request  *http.Request
	began    time.Time
	inFlight bool // a queued request puts no load on the backends, so it counts as in flight only during attempts
}

// waitInQueue blocks a refused request until it is admitted or its wait ends.
func (a *admitter) waitInQueue(w http.ResponseWriter, r *http.Request, c *call, forClass bool) {
	began := time.Now()
	// Read the body first, so that the client's upload does not stall during a long wait. Skip
	// bodies of unknown size, which may be bidirectional streams.
	if c.wait.limit > 0 && r.ContentLength > 0 && r.ContentLength <= proxy.BodyMax && !c.BufferBody(a.proxy, w, r) {
		c.verdict = 0
		return
	}
	c.bill.NoRepeat()
	q := &queuedCall{call: *c, admitter: a, request: r, began: began}
	defer func() { *c = q.call }()
	wait := waiting.Wait{
		Request: q, Budgets: charging.Queued{Biller: a.biller, Bill: &q.bill}, Queue: a.queue,
		Entry: q.queueEntry(), Began: began, Max: q.wait.limit, ForClass: forClass, Gauge: &a.counters.waits.current,
	}
	wait.Entry.Stop = httpserver.Leaving(r.Context())
	a.proxy.Depart()
	defer q.resume()
	connected, stop := httpserver.WhileQueued(r.Context())
	defer stop()
	q.conclude(wait.Run(connected))
}

// resume counts the request as in flight again, even beyond the limit on such requests.
func (q *queuedCall) resume() {
	if !q.inFlight {
		q.admitter.proxy.Return()
		q.inFlight = true
	}
}

func (q *queuedCall) Try(attempt keycheck.Attempt) waiting.Outcome {
	a := q.admitter
	if attempt.Kind == keycheck.Final {
		q.resume()
	} else if q.inFlight = a.proxy.TryReturn(); !q.inFlight {
		return waiting.Busy
	}
	a.admitOnce(q.request, &q.call, attempt)
	if q.verdict != http.StatusTooManyRequests || attempt.Kind == keycheck.Final {
		return waiting.Decided
	}
	a.proxy.Depart()
	q.inFlight = false
	if attempt.ForClass && q.keyCheck.Waiter().ClassWait() <= time.Since(q.began) { // a flood has begun, or another limit refuses
		return waiting.Hopeless
	}
	return waiting.Refused
}

func (q *queuedCall) Refusal() waiting.Refusal { return q.admitter.refusal(&q.call) }

// conclude stores the result of the wait in the call.
func (q *queuedCall) conclude(result waiting.Result) {
	q.wait.took = result.Took
	q.admitter.counters.waits.count(result.End, result.Decided && q.verdict == http.StatusOK)
	switch {
	case result.End == queue.Canceled:
		q.verdict, q.Problem = 0, errLeftQueue
	case result.End == queue.Stopped:
		q.verdict, q.Problem = 0, errStopping
	case result.EarlyByKey:
		q.keyRefused, q.budgetWaitsLonger = true, false
	case result.EarlyByBudget:
		q.keyRefused, q.budgetWaitsLonger = false, false
		q.keyCheck.Close() // the results of the key limits are stale after the wait
		q.keyCheck = nil
	}
}

// coldCall is a request from a proxy with quotas, at a node that has just started. It keeps the charges to its
// keys while it waits for the node's first tokens. It implements [waiting.Request].
type coldCall struct {
	call
	biller *charging.Biller
}

// payWhileCold replaces the wait for fetched tokens at a node that has just started. If no tokens come
// before the proxy's deadline, the request stays undecided and uncounted, and its proxy sends it again.
// Beside nginx or HAProxy, the node holds requests like this for 3.3 s after its start.
func (a *admitter) payWhileCold(ctx context.Context, c *call) (admitted bool) {
	c.bill.NoRepeat()
	c.bill.QueuesFor(ctx, a.queue, 0)
	q := &coldCall{call: *c, biller: a.biller}
	defer func() { *c = q.call }()
	if q.Try(keycheck.Attempt{Kind: keycheck.First}) == waiting.Decided {
		return true
	}
	wait := waiting.Wait{
		Request: q, Budgets: charging.Queued{Biller: a.biller, Bill: &q.bill}, Queue: a.queue, Entry: q.bill.QueueCall(),
		Began: time.Now(), Timeout: max(q.deadline.fetchWait(q.wait.limit), 1), NoFinalAttempt: true, Gauge: &a.counters.waits.current,
	}
	wait.Entry.Stop = httpserver.Leaving(ctx)
	result := wait.Run(ctx)
	q.wait.took, q.wait.undecided = result.Took, result.End == queue.TimedOut
	admitted = result.Decided || !q.wait.undecided && q.Try(keycheck.Attempt{Kind: keycheck.Final}) == waiting.Decided
	a.counters.waits.count(result.End, admitted)
	return admitted
}

func (q *coldCall) Try(attempt keycheck.Attempt) waiting.Outcome {
	q.bill.SetAttempt(attempt)
	if q.pay(q.biller, nil) {
		return waiting.Decided
	}
	return waiting.Refused
}

func (q *coldCall) Refusal() waiting.Refusal {
	return waiting.Refusal{Budgets: q.bill.Forecast(), Cold: true}
}
