package gate

import (
	"cmp"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/queue"
)

// A proxied request waits for three reasons: its listener or rule has Wait, the node has no share
// yet, or tokens are on their way from a peer. In each case it repeats admitOnce when the queue
// says so. Those tries count only if they succeed. A wait in vain ends with one that counts,
// unless the queue has found that the request cannot make it (hopeless.go).

const (
	// maxColdWait outlasts the time for which a node calls itself cold.
	maxColdWait = 4 * time.Second
	// A share rises without notice, so a head looks at least every maxPollInterval. Early in its wait
	// it looks more often, down to minPollInterval.
	minPollInterval, maxPollInterval = 5 * time.Millisecond, 100 * time.Millisecond
	// A key limit knows when it has room, but an operator may raise it, and other calls may give
	// back their estimates.
	maxKeyPollInterval = time.Second
)

var (
	errLeftQueue = &proxy.Problem{Status: http.StatusBadGateway, Detail: "the client has left the queue", Retry: true}
	errStopping  = &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "this listener is stopping, and the request was not sent; try again", Retry: true}
)

// waitState is what a call knows of its wait.
type waitState struct {
	limit    time.Duration // by its rule
	mayWait  bool          // a refusal is not the last word
	retrying bool          // it has tried before
	inFlight bool          // it counts as in flight again
	took     time.Duration
}

// waitCounters counts the requests in the queue, and those that have left it.
type waitCounters struct {
	current atomic.Int64
	ended   [len(waitEndings)]atomic.Int64
}

// waitEndings names a queue.Ending, and last an admission. queue.Infeasible counts as queue.Done.
var waitEndings = [...]string{ //nolint:gochecknoglobals // never changes
	queue.Done: "refused", queue.TimedOut: "late", queue.Full: "full", queue.Canceled: "gone", queue.Stopped: "stopped", waitAdmitted: "admitted",
}

const waitAdmitted = queue.Infeasible + 1

// waitOf returns how long a request may wait: the least that its rules allow.
func (c *Config) waitOf(rules []int, unmatched bool) time.Duration {
	limit := c.Wait
	for k, i := range rules {
		if own := max(cmp.Or(c.Rules[i].Wait, c.Wait), 0); own < limit || k == 0 && !unmatched {
			limit = own
		}
	}
	return limit
}

func (c *call) mayWait(room *queue.Room) bool {
	return c.wait.limit > 0 || room.Cold() || c.bill.Fetches()
}

func (c *call) setMayWait(hopeful bool) {
	c.wait.mayWait = hopeful
	c.bill.SetWaits(hopeful)
}

// admitOrWait is admit for a request that may wait.
func (g *Gate) admitOrWait(w http.ResponseWriter, r *http.Request, c *call) {
	if c.setMayWait(true); c.wait.limit > 0 {
		c.bill.NoRepeat()
	}
	if g.admitOnce(r, c); c.verdict != http.StatusTooManyRequests {
		return
	}
	c.wait.retrying = true
	if limit := c.remainingWait(g.deps.Room, c.outlook(0), 0); limit > 0 && !c.queue(g, w, r, limit) {
		return
	}
	c.setMayWait(false)
	g.admitOnce(r, c)
}

// yields reports whether a new request, whose keys are known, must let those who wait go first.
// One without Wait never does: it would be refused for them.
func (g *Gate) yields(c *call) bool {
	return c.wait.limit > 0 && c.wait.mayWait && !c.wait.retrying && !g.deps.Room.Empty() && g.deps.Room.Ahead(c.queueEntry().Line)
}

func (c *call) queueEntry() queue.Call {
	in := c.bill.Call()
	if c.paysBackend() {
		in.Pool += c.backends.poolID
	}
	in.Keys = c.keyHold.Identity()
	in.Tenant = cmp.Or(in.Tenant, in.Keys)
	return in
}

// queue lets a refused request wait, and reports whether it is still to have its last try.
func (c *call) queue(g *Gate, w http.ResponseWriter, r *http.Request, limit time.Duration) (needsFinalAttempt bool) {
	began := time.Now()
	// Only then does a client's leaving show. A body of unknown size may be a conversation.
	if c.wait.limit > 0 && r.ContentLength > 0 && r.ContentLength <= proxy.BodyMax && !c.bufferBody(g.proxy, w, r) {
		c.verdict = 0
		return false
	}
	c.bill.NoRepeat()
	in := c.queueEntry()
	in.Most, in.Stop, in.Needs = limit-time.Since(began), httpserver.Leaving(r.Context()), c.needs()

	g.proxy.Depart() // it is no load on the backends
	g.counters.waits.current.Add(1)
	ending, short := g.deps.Room.Wait(r.Context(), in, func(crowd queue.Crowd) queue.Look { return c.retryInQueue(g, r, crowd, began) })
	g.counters.waits.current.Add(-1)
	c.wait.took = time.Since(began)
	if !c.wait.inFlight {
		g.proxy.Return()
	}
	switch {
	case c.verdict == http.StatusOK:
		ending = waitAdmitted
	case ending == queue.Infeasible:
		g.counters.waits.ended[queue.Done].Add(1)
		return !c.refuseFor(g, short)
	case ending == queue.Canceled:
		c.verdict, c.problem = 0, errLeftQueue
	case ending == queue.Stopped:
		c.verdict, c.problem = 0, errStopping
	}
	g.counters.waits.ended[ending].Add(1)
	return c.verdict == http.StatusTooManyRequests
}

// retryInQueue is one more try of a request whose turn it is.
func (c *call) retryInQueue(g *Gate, r *http.Request, crowd queue.Crowd, began time.Time) queue.Look {
	if !g.proxy.TryReturn() {
		return queue.Look{Shared: true, Rest: minPollInterval}
	}
	if g.admitOnce(r, c); c.verdict != http.StatusTooManyRequests {
		c.wait.inFlight = true
		return queue.Look{Done: true}
	}
	g.proxy.Depart()
	waited := time.Since(began)
	o := c.outlook(waited)
	if c.remainingWait(g.deps.Room, o, waited) <= 0 {
		return queue.Look{Done: true}
	}
	found := queue.Look{Rest: min(o.Due, maxKeyPollInterval)}
	if !c.keyRefused {
		found = queue.Look{Shared: !o.Own, Fair: o.Fair, Rest: min(o.Due, max(waited/4, minPollInterval), maxPollInterval)}
		if o.Coming > waited {
			found.Rest = min(found.Rest, minPollInterval)
		}
	}
	if c.addSupplies(r.Context(), g, &found, waited); !c.keyRefused {
		c.bill.Press(o, found.Rest, crowd, g.deps.Room.Cold())
	}
	return found
}

// outlook says what waiting can do for a call that was refused.
func (c *call) outlook(waited time.Duration) charging.Outlook {
	if !c.keyRefused {
		return c.bill.Outlook()
	}
	limit := c.keyHold.Told().Limit
	o := charging.Outlook{Never: limit.Cause.Final(), Own: true, Due: maxKeyPollInterval}
	if limit.Cause == cause.KeyLimit {
		o.Sure, o.Due = limit.Reset, limit.Reset
		if waited < settleTime { // the other amounts may only seem spent
			o.Sure = min(o.Sure, c.keyHold.ShortestWait())
		}
	}
	if c.budgetWaitsLonger {
		budgets := c.bill.Outlook()
		o.Never, o.Sure = budgets.Never, max(o.Sure, budgets.Sure)
	}
	return o
}

// remainingWait returns how much longer a refused call may wait, if that can help.
func (c *call) remainingWait(room *queue.Room, o charging.Outlook, waited time.Duration) time.Duration {
	limit := max(c.wait.limit, o.Coming)
	if room.Cold() && !c.keyRefused {
		limit = max(limit, maxColdWait)
	}
	if o.Never || o.Sure > limit-waited {
		return 0
	}
	return limit - waited
}

func collectWaits(c *collector[*Gate]) {
	c.one("gate_requests_waiting", "Requests in the queue, waiting for a budget or a key limit.", func(g *Gate) int64 { return g.counters.waits.current.Load() })
	c.add("gate_waits_total", "Requests that have left the queue, by how: admitted, refused (waiting could not help), late, full, gone or stopped. An ending appears with its first request.", func(g *Gate, put put) {
		for ending, name := range waitEndings {
			if n := g.counters.waits.ended[ending].Load(); n > 0 {
				put(n, name)
			}
		}
	}, "ending")
}
