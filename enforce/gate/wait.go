package gate

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/queue"
)

// By default, a request waits only while its node fetches tokens from peers (payOrFetch).
//
// A proxied request may wait longer for five reasons: its listener or rule sets Wait, the node has
// just started and has no share of the budget yet, it calls a language model, only earlier requests
// without a status refuse it (count_status), or a page has emptied its class of a key limit. This file
// decides whether and for how long a request may wait. queued.go then runs the wait.

var (
	errLeftQueue = &proxy.Problem{Status: httpserver.StatusClientLeft, Detail: "the client has left the queue", Retry: true}
	errStopping  = &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "this listener is stopping, and the request was not sent; try again", Retry: true}
)

// waitState is the state of a request that may wait in the queue.
type waitState struct {
	limit      time.Duration    // the maximum wait that its rules allow
	never      bool             // its rules also forbid the wait for fetched tokens
	attempt    keycheck.Attempt // the current one
	proxyHolds bool             // its proxy sends it again if it stays undecided
	undecided  bool             // it has found no token while the node has just started, or awaits the end of its loans
	took       time.Duration
}

// set applies the result of waitOf.
func (s *waitState) set(limit time.Duration) { s.limit, s.never = max(limit, 0), limit < 0 }

// payOrFetch charges the request to its budgets. If they lack tokens that peers may have, it waits
// for those, unless the request is going to queue anyway.
func (a *admitter) payOrFetch(ctx context.Context, c *call, proxied *http.Request) (admitted bool) {
	if c.wait.proxyHolds && a.queue.Cold() {
		return a.payWhileCold(ctx, c)
	}
	// A Lua module that states no timeout expects no wait for tokens.
	forbidden := c.wait.never || c.viaServeAsk && !c.deadline.stated
	if forbidden || c.wait.attempt.Kind != keycheck.Only || !c.bill.MayFetch() {
		return c.pay(a.biller, proxied)
	}
	w := charging.FetchWait{Queue: a.queue, Most: enforce.LoanWaitMax, Waiting: &a.counters.waits.current, ForClient: proxied != nil}
	if proxied == nil {
		w.Most, w.Resent = c.deadline.fetchWait(c.wait.limit), c.wait.proxyHolds && c.origin == RemoteProxy
	}
	admitted = c.bill.PayOrFetch(ctx, &w, func() bool { return c.pay(a.biller, proxied) })
	c.wait.took, c.wait.undecided = w.Took, w.Undecided
	if !admitted && w.ForClient && w.Ending == queue.Canceled {
		c.Problem = errLeftQueue
	}
	if w.Took > 0 {
		a.counters.waits.count(w.Ending, admitted)
	}
	return admitted
}

// waitCounters holds the number of requests that are in the wait queue, and for each outcome the
// number that have left the queue.
type waitCounters struct {
	current atomic.Int64
	ended   [len(waitEndings)]atomic.Int64
}

// count counts a request that has left the queue.
func (w *waitCounters) count(end queue.EndReason, admitted bool) {
	switch {
	case admitted:
		end = waitAdmitted
	case end == queue.Infeasible:
		end = queue.Done
	}
	w.ended[end].Add(1)
}

// waitEndings holds the metric label for each queue.EndReason, and for waitAdmitted.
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

// firstAttempt returns the first attempt of a proxied request. refineAttempt completes it once the request's keys are known.
func (a *admitter) firstAttempt(r *http.Request, c *call) keycheck.Attempt {
	if c.wait.limit == 0 && !a.queue.Cold() && !c.bill.HoldsPeriod() {
		return keycheck.Attempt{}
	}
	if c.wait.limit > 0 {
		c.bill.NoRepeat()
		if timeout, ok := grpcTimeout(r.Header); ok {
			c.wait.limit = min(c.wait.limit, max(tokenwait.BeforeSending(timeout), 1))
		}
	}
	c.bill.QueuesFor(r.Context(), a.queue, c.wait.limit)
	return keycheck.Attempt{Kind: keycheck.First, Ordered: c.wait.limit > 0}
}

// grpcTimeout returns the time after which a gRPC client gives up, if it has stated one.
func grpcTimeout(h http.Header) (timeout time.Duration, ok bool) {
	values := h["Grpc-Timeout"]
	if len(values) != 1 || len(values[0]) < 2 {
		return 0, false
	}
	digits, symbol := values[0][:len(values[0])-1], values[0][len(values[0])-1]
	units := [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour}
	unit := strings.IndexByte("numSMH", symbol)
	n, err := strconv.ParseUint(digits, 10, 32)
	if err != nil || unit < 0 || time.Duration(n) > math.MaxInt64/units[unit] {
		return 0, false
	}
	return time.Duration(n) * units[unit], true
}

func (c *call) setAttempt(attempt keycheck.Attempt) {
	c.wait.attempt = attempt
	c.bill.SetAttempt(attempt)
}

// refineAttempt lets a request without a Wait setting wait for some refusals by its key limits.
func (a *admitter) refineAttempt(c *call) {
	if c.wait.limit > 0 || c.wait.never || c.wait.attempt.IsRetry() {
		return
	}
	c.wait.attempt.ForStatus = c.keyCheck.CountsStatus()
	// If some requests wait for a status already, it queues behind them, or a busy client would starve them.
	if c.wait.attempt.ForStatus && !a.queue.Empty() && a.queue.HasLane(c.queueEntry().LaneKey) {
		c.wait.limit = keycheck.StatusWait
		c.setAttempt(keycheck.Attempt{Kind: keycheck.First, Ordered: true})
	}
	// A page that is larger than its class's burst should be slower instead of broken. Only a listener with
	// clearances is known to serve pages.
	c.wait.attempt.ForClass = a.rules.cfg.Clearance != nil && c.wait.limit == 0
}

// yields reports whether a new request must queue behind the requests that are already waiting,
// instead of taking capacity ahead of them. Call it after the request's key limits have been
// matched. It returns false for a request without a Wait setting, which cannot queue and would be
// refused.
func (a *admitter) yields(c *call) bool {
	return c.wait.limit > 0 && c.wait.attempt.Kind == keycheck.First && !a.queue.Empty() && a.queue.Ahead(c.queueEntry().LaneKey)
}

// refusedProvisionally reports whether a request's first attempt was refused without being counted.
func (c *call) refusedProvisionally() bool {
	refusedByLimits := c.verdict == http.StatusTooManyRequests && c.Problem == nil
	return refusedByLimits && (c.wait.attempt.WillRetry() || c.keyCheck.Waiter().WillWait())
}

// waitAfterRefusal queues a request that was refused provisionally, or makes its final attempt if waiting cannot help.
func (a *admitter) waitAfterRefusal(w http.ResponseWriter, r *http.Request, c *call) {
	forClass := false
	if c.wait.attempt.ForStatus && c.keyCheck.Waiter().AwaitsStatus() {
		c.wait.limit = keycheck.StatusWait
	} else if limit := c.keyCheck.Waiter().ClassWait(); limit > 0 {
		c.wait.limit, forClass = limit, true
	}
	challengesAtOnce := !forClass && c.keysChallenge() // a page may wait in its class's short queue
	if a.refusal(c).Remaining(c.wait.limit, 0) <= 0 || challengesAtOnce {
		a.admitOnce(r, c, keycheck.Attempt{Kind: keycheck.Final})
		return
	}
	a.waitInQueue(w, r, c, forClass)
}

func (a *admitter) refusal(c *call) waiting.Refusal {
	r := c.bill.Refusal(c.keyCheck, c.keyRefused, c.budgetWaitsLonger)
	r.Cold = a.queue.Cold()
	return r
}

func (c *call) queueEntry() queue.Call {
	entry := c.bill.QueueCall()
	if c.paysBackend() {
		pinned, _ := c.Placement.Pinned() // a request that waits for one backend must not block those for the others
		entry.Pool += c.Backends.PoolID + uint64(pinned+1)
	}
	return waiting.Entry(entry, c.keyCheck)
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
