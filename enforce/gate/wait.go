package gate

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/queue"
)

// By default, a request waits only while its node fetches tokens from peers (payOrFetch).
//
// A proxied request may wait longer for five reasons: its listener or rule sets Wait, the node has
// just started and has no share of the budget yet, it calls a language model, only earlier requests
// without a status refuse it (count_status), or a page has emptied its class of a key limit. In each case
// the request calls admitOnce again whenever the wait queue wakes it.
// The refusals of these retries are not counted in the statistics.
//
// If the wait is unsuccessful, the request makes one final attempt, whose refusal is counted. That
// attempt is skipped if the queue has predicted that the request cannot be admitted in time
// (refuseFor).

var (
	errLeftQueue = &proxy.Problem{Status: httpserver.StatusClientLeft, Detail: "the client has left the queue", Retry: true}
	errStopping  = &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "this listener is stopping, and the request was not sent; try again", Retry: true}
)

// waitState is the state of a request that may wait in the queue.
type waitState struct {
	limit      time.Duration   // the maximum wait that its rules allow
	never      bool            // its rules also forbid the wait for fetched tokens
	mayWait    bool            // a refusal is provisional, because the request may still wait
	retrying   bool            // an earlier attempt was refused
	inFlight   bool            // the request, which does not count as in flight while it is queued, counts as in flight again
	forClass   bool            // it waits for its class of a key limit, without a Wait setting
	proxyHolds bool            // its proxy sends it again if it stays undecided
	undecided  bool            // the node has just started, and has no token for it yet
	behind     int32           // the requests behind it in its lane of the queue
	place      *keycheck.Place // nil unless it is queued, and takes turns with other nodes
	took       time.Duration
}

// set applies the result of waitOf.
func (s *waitState) set(limit time.Duration) { s.limit, s.never = max(limit, 0), limit < 0 }

// takesTurns reports whether the request is ordered with those that wait for its keys at other nodes. The
// requests of a page are not, because their node fetches their tokens together.
func (s *waitState) takesTurns() bool { return s.limit > 0 && s.mayWait && !s.forClass }

// payOrFetch charges the request to its budgets. If they lack tokens that peers may have, it waits
// for those, unless the request is going to wait in admitOrWait anyway.
func (a *admitter) payOrFetch(ctx context.Context, c *call, proxied *http.Request) (admitted bool) {
	// A Lua module that states no timeout expects no wait for tokens.
	forbidden := c.wait.never || c.viaServeAsk && !c.deadline.stated
	queues := c.wait.mayWait || c.wait.retrying
	cold := c.wait.proxyHolds && a.queue.Cold()
	if !cold && (forbidden || queues || !c.bill.MayFetch()) {
		return c.pay(a.biller, proxied)
	}
	w := charging.FetchWait{Queue: a.queue, Most: admit.FetchWaitMax, Waiting: &a.counters.waits.current, ForClient: proxied != nil}
	if proxied == nil {
		w.Most = c.deadline.fetchWait(c.wait.limit)
	}
	pay := func() bool { return c.pay(a.biller, proxied) }
	if cold {
		admitted, c.wait.undecided = a.biller.PayWhileCold(ctx, &c.bill, &w, pay)
	} else {
		admitted = c.bill.PayOrFetch(ctx, &w, pay)
	}
	c.wait.took = w.Took
	if admitted {
		w.Ending = waitAdmitted
	} else if w.ForClient && w.Ending == queue.Canceled {
		c.Problem = errLeftQueue
	}
	if w.Took > 0 {
		a.counters.waits.ended[w.Ending].Add(1)
	}
	return admitted
}

// waitCounters holds the number of requests that are in the wait queue, and for each outcome the
// number that have left the queue.
type waitCounters struct {
	current atomic.Int64
	ended   [len(waitEndings)]atomic.Int64
}

// waitEndings holds the metric label for each queue.EndReason, and for waitAdmitted.
// queue.Infeasible is counted as queue.Done.
var waitEndings = [...]string{ //nolint:gochecknoglobals // never changes
	queue.Done: "refused", queue.TimedOut: "late", queue.Full: "full", queue.Canceled: "gone", queue.Stopped: "stopped", waitAdmitted: "admitted",
}

const waitAdmitted = queue.Infeasible + 1

// waitOf returns how long a request may wait: the minimum over its matching rules. The result is
// negative if one of them disables waiting.
func (c *Config) waitOf(rules []int, unmatched bool) time.Duration {
	limit := c.Wait
	for k, i := range rules {
		if own := cmp.Or(c.Rules[i].Wait, c.Wait); own < limit || k == 0 && !unmatched {
			limit = own
		}
	}
	return limit
}

func (c *call) mayWait(waitQueue *queue.Queue) bool {
	return c.wait.limit > 0 || waitQueue.Cold() || c.bill.HoldsPeriod()
}

func (c *call) setMayWait(hopeful bool) {
	c.wait.mayWait = hopeful
	c.bill.SetWaits(hopeful)
}

// admitOrWait is admit for a request that may wait.
func (a *admitter) admitOrWait(w http.ResponseWriter, r *http.Request, c *call) {
	c.setMayWait(true)
	c.bill.QueuesFor(r.Context(), a.queue, c.wait.limit)
	if c.wait.limit > 0 {
		c.bill.NoRepeat()
	}
	a.admitOnce(r, c)
	if c.verdict != http.StatusTooManyRequests {
		return
	}
	a.waitAfterRefusal(w, r, c)
}

// waitAfterRefusal queues a request whose first attempt was refused provisionally.
func (a *admitter) waitAfterRefusal(w http.ResponseWriter, r *http.Request, c *call) {
	c.wait.retrying = true
	if c.wait.limit == 0 && c.waitsForStatus() {
		c.allowStatusWait()
	} else if limit := c.keyCheck.ClassWait(); limit > 0 {
		c.wait.limit, c.wait.forClass = limit, true
		c.setMayWait(true)
	}
	if limit := a.lastRefusal(c, 0).RemainingWait(&c.bill, c.keyCheck); limit > 0 && !c.keysChallenge() && !a.waitInQueue(w, r, c, limit) {
		return
	}
	c.setMayWait(false)
	a.admitOnce(r, c)
}

// prepareClassWait lets a request without a Wait setting wait for its class of a key limit, so that a
// page which is larger than the class's burst is slower instead of broken. Only a listener with
// clearances is known to serve pages.
func (a *admitter) prepareClassWait(c *call) {
	first := a.rules.cfg.Clearance != nil && !c.wait.never && !c.wait.mayWait && !c.wait.retrying
	queued := c.wait.forClass && c.wait.mayWait
	c.keyCheck.MayQueue = first || queued
	c.keyCheck.Queued = queued
	c.keyCheck.Behind = int(c.wait.behind)
}

// prepareStatusWait lets a request without a Wait setting wait for the statuses of its key's earlier
// requests. If some wait already, it queues behind them, or a busy client would starve them.
func (a *admitter) prepareStatusWait(c *call) {
	if c.wait.limit > 0 || c.wait.never || c.wait.retrying || !c.keyCheck.CountsStatus() {
		return
	}
	c.keyCheck.WaitsForStatus = true
	if !a.queue.Empty() && a.queue.HasLane(c.queueEntry().LaneKey) {
		c.allowStatusWait()
		c.keyCheck.WillRetry = true
	}
}

func (c *call) allowStatusWait() {
	c.wait.limit = keycheck.StatusWait
	c.setMayWait(true)
}

// waitsForStatus reports whether prepareStatusWait has made the request's refusal provisional.
func (c *call) waitsForStatus() bool {
	return c.keyCheck != nil && c.keyCheck.WaitsForStatus && (c.wait.limit > 0 || c.keyCheck.AwaitsStatus())
}

// yields reports whether a new request must queue behind the requests that are already waiting,
// instead of taking capacity ahead of them. Call it after the request's key limits have been
// matched. It returns false for a request without a Wait setting, which cannot queue and would be
// refused.
func (a *admitter) yields(c *call) bool {
	return c.wait.limit > 0 && c.wait.mayWait && !c.wait.retrying && !a.queue.Empty() && a.queue.Ahead(c.queueEntry().LaneKey)
}

func (c *call) queueEntry() queue.Call {
	in := c.bill.QueueCall()
	if c.paysBackend() {
		pinned, _ := c.Placement.Pinned() // a request that waits for one backend must not block those for the others
		in.Pool += c.Backends.PoolID + uint64(pinned+1)
	}
	in.Keys = c.keyCheck.Identity()
	in.Tenant = cmp.Or(in.Tenant, in.Keys)
	return in
}

// waitInQueue blocks a refused request until it is admitted or the wait ends. It
// returns true if the request is still refused and the caller must make one last admission attempt.
func (a *admitter) waitInQueue(w http.ResponseWriter, r *http.Request, c *call, limit time.Duration) (needsFinalAttempt bool) {
	began := time.Now()
	// Read the body first, so that the client's upload does not stall during a long wait. Skip
	// bodies of unknown size, which may be bidirectional streams.
	if c.wait.limit > 0 && r.ContentLength > 0 && r.ContentLength <= proxy.BodyMax && !c.BufferBody(a.proxy, w, r) {
		c.verdict = 0
		return false
	}
	c.bill.NoRepeat()
	in := c.queueEntry()
	in.Most = limit - time.Since(began)
	in.Stop = httpserver.Leaving(r.Context())
	in.Needs = c.needs()

	a.proxy.Depart() // a waiting request puts no load on the backends
	c.keyCheck.ReportQueued()
	if c.wait.takesTurns() {
		var dequeue func()
		c.wait.place, dequeue = c.keyCheck.Enqueue(in.LaneKey)
		defer dequeue()
	}
	a.counters.waits.current.Add(1)
	queued, stop := httpserver.WhileQueued(r.Context())
	defer stop()
	ending, short := c.bill.Await(queued, a.queue, in, func(wait *admit.Wait) queue.AttemptResult { return a.retryInQueue(r, c, wait, began) })
	a.counters.waits.current.Add(-1)
	c.wait.took = time.Since(began)
	c.wait.place = nil
	if !c.wait.inFlight {
		a.proxy.Return()
	}
	switch {
	case c.verdict == http.StatusOK:
		ending = waitAdmitted
	case ending == queue.Infeasible:
		a.counters.waits.ended[queue.Done].Add(1)
		return !a.refuseFor(c, short)
	case ending == queue.Canceled:
		c.verdict, c.Problem = 0, errLeftQueue
	case ending == queue.Stopped:
		c.verdict, c.Problem = 0, errStopping
	}
	a.counters.waits.ended[ending].Add(1)
	return c.verdict == http.StatusTooManyRequests
}

// retryInQueue makes another admission attempt for a queued request whose turn has come.
func (a *admitter) retryInQueue(r *http.Request, c *call, wait *admit.Wait, began time.Time) queue.AttemptResult {
	if !a.proxy.TryReturn() {
		return queue.AttemptResult{Shared: true, RetryAfter: admit.FetchPoll}
	}
	c.wait.behind = int32(wait.Behind())
	a.admitOnce(r, c)
	c.wait.behind = 0
	if c.verdict != http.StatusTooManyRequests {
		c.wait.inFlight = true
		return queue.AttemptResult{Done: true}
	}
	a.proxy.Depart()
	if c.wait.forClass && c.keyCheck.ClassWait() <= time.Since(began) { // a flood has begun, or another limit refuses
		return queue.AttemptResult{Done: true}
	}
	return a.biller.NextAttempt(r.Context(), &c.bill, c.keyCheck, a.lastRefusal(c, time.Since(began)), wait)
}

func (a *admitter) lastRefusal(c *call, waited time.Duration) charging.Refusal {
	return charging.Refusal{ByKey: c.keyRefused, BudgetsLonger: c.budgetWaitsLonger, Cold: a.queue.Cold(), MaxWait: c.wait.limit, Waited: waited}
}

func collectWaits(c *collector[*Gate]) {
	c.one("gate_requests_waiting", "Requests in the queue, waiting for a budget or a key limit.", func(g *Gate) int64 { return g.counters.waits.current.Load() })
	c.add("gate_waits_total", "Requests that have left the queue, by outcome: admitted, refused (waiting could not help), late, full, gone or stopped. A series appears with its first request.", func(g *Gate, put put) {
		for ending, name := range waitEndings {
			if n := g.counters.waits.ended[ending].Load(); n > 0 {
				put(n, name)
			}
		}
	}, "ending")
}

// Early refusal: a queued request is refused immediately if the requests ahead of it will use up
// all the capacity that becomes available before its deadline. The wait queue predicts this from
// two inputs: each request's costs (queue.Need), and the available capacity that the request at the
// head of the queue reports (queue.Supply).

func (c *call) needs() []queue.Need {
	if c.wait.limit == 0 {
		return nil
	}
	return c.bill.AppendNeeds(c.keyCheck.AppendNeeds(nil))
}

// refuseFor refuses a queued request early, because the wait queue predicts that the limit in short
// cannot admit it in time. Unlike a request that times out, this request gets no final admission
// attempt, which could take capacity from the requests ahead of it. refuseFor returns false if the
// limit does not apply to the request.
func (a *admitter) refuseFor(c *call, short queue.Shortfall) bool {
	c.setMayWait(false)
	c.budgetWaitsLonger = false
	if c.keyRefused = c.keyCheck.RefuseFor(short); !c.keyRefused {
		if !a.biller.RefuseFor(&c.bill, short) {
			return false
		}
		c.keyCheck.Close() // discard the key limits' results, which are stale after the wait
		c.keyCheck = nil
	}
	c.verdict = http.StatusTooManyRequests
	return true
}
