package gate_test

import (
	"cmp"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// queueing is a proxy in virtual time whose budget has no share at first. Its backend is a scriptedBackend.
type queueing struct {
	*gate.Gate
	cfg     gate.Config
	limiter *enforce.Limiter
	queue   queue.Queue
	keys    keylimit.Service
	clients sync.WaitGroup
}

func virtualNow() int64 { return time.Now().UnixNano() }

func newQueueing(t *testing.T, cfg gate.Config, limits ...policy.Limit) *queueing {
	q := &queueing{limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, virtualNow())}
	if limits != nil {
		counter := keylimittest.Three(t, time.Microsecond)[0].Counter
		q.keys.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: counter, Wall: time.Now}))
	}
	cfg.Name, cfg.Backends, cfg.Default = "edge", to(mustURL("http://backend")), gate.Target{Budget: "origin", Class: "all"}
	q.cfg = cfg
	var err error
	if q.Gate, err = gate.New(cfg, gate.Deps{Limits: q.budgets(), Now: virtualNow, Transport: scriptedBackend{}, Room: &q.queue, Keys: &q.keys}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(q.Close)
	return q
}

func (q *queueing) budgets() gate.Budgets {
	return gate.Budgets{{Name: "origin", Classes: []string{"all"}, Limiter: q.limiter}}
}

func (q *queueing) replaceLimiter(t *testing.T, cfg enforce.LimiterConfig) {
	q.limiter = enforce.NewLimiter(cfg, virtualNow())
	var err error
	if q.Gate, err = q.Renew(q.cfg, q.budgets()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(q.Close)
}

func (q *queueing) share(rate allocator.Rate) {
	q.limiter.Schedule().Set(virtualNow(), []bucket.Step{{Until: math.MaxInt64, Total: rate * allocator.Unit, Classes: []allocator.Rate{rate * allocator.Unit}}})
}

// outcome is a response and the time until it was complete, to a tenth of a second.
type outcome struct {
	*httptest.ResponseRecorder
	took time.Duration
}

// start sends a request, and returns once it has ended or waits. The outcome is complete after clients.Wait.
func (q *queueing) start(r *http.Request) *outcome {
	o, began := &outcome{ResponseRecorder: httptest.NewRecorder()}, time.Now()
	q.clients.Go(func() {
		if r.URL.Path == "/ask" {
			q.ServeAsk(o, r, gate.OwnProxy, false)
		} else {
			q.ServeHTTP(o, r)
		}
		o.took = time.Since(began).Round(100 * time.Millisecond)
	})
	synctest.Wait()
	return o
}

func (o *outcome) expect(t *testing.T, name string, status int, took time.Duration) {
	t.Helper()
	if o.Code != status || o.took != took {
		t.Errorf("%s: got %d after %v, want %d after %v: %s", name, o.Code, o.took, status, took, o.Body)
	}
}

// The token for the first request comes after 200 ms, if the node gets a share.
func TestAProxyThatHoldsItsRequestIsNotRefusedByANodeThatHasJustStarted(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		query       string
		cold, share bool
		status      int
		took        time.Duration
		counted     int64
	}{
		"the share arrives":   {"holds&timeout=900ms", true, true, 200, 200 * ms, 1},
		"it does not":         {"holds&timeout=900ms", true, false, 503, 700 * ms, 0},
		"a proxy that cannot": {"timeout=900ms", true, false, 429, 0, 1},
		"a running node":      {"holds&timeout=900ms", false, false, 429, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{})
			q.queue.SetCold(c.cold)
			if c.share {
				q.share(5)
			}
			o := q.start(requestOf("POST /ask?" + c.query + "|Content-Type: application/octet-stream|Body: 192.0.2.1\nGET\n/\na"))
			q.clients.Wait()
			o.expect(t, name, c.status, c.took)
			var counts [1]enforce.Counts
			q.limiter.Counts(counts[:])
			if counts[0].Offered != c.counted {
				t.Errorf("%s: got %+v", name, counts[0])
			}
		})
	}
}

func TestOnlyAWellFormedGRPCTimeoutShortensAWait(t *testing.T) {
	for timeout, want := range map[string]time.Duration{"4S": 2, "1H": 10, "": 10, "S": 10, "4x": 10, "-4S": 10, "4000000000H": 10} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: 10 * time.Second})
			o := q.start(requestOf("GET /|Grpc-Timeout: " + timeout))
			q.clients.Wait()
			o.expect(t, timeout, 429, want*time.Second)
		})
	}
}

// A token arrives while the first request sleeps, so only the order of the queue keeps it from the second.
func TestANewRequestQueuesBehindThoseThatWait(t *testing.T) {
	for _, limits := range [][]policy.Limit{nil, {keylimittest.Limit(100)}} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: time.Minute}, limits...)
			q.share(1)
			first := q.start(requestOf("GET /"))
			time.Sleep(time.Second / 2)
			q.limiter.Savings().SetRoom(virtualNow(), &sharedbucket.Capacity{Own: 9e6, Parts: []int64{9e6}, Burst: time.Second})
			q.limiter.Transfer(virtualNow(), 0, 2)
			second := q.start(requestOf("GET /"))
			time.Sleep(100 * time.Microsecond) // for the response of its key's owner
			if waiting := metric(t, collector(q.Gate), "budget_gate_requests_waiting"); waiting != 2 {
				t.Errorf("with %d key limits: %v requests wait", len(limits), waiting)
			}
			q.clients.Wait()
			if first.Code != 200 || second.Code != 200 {
				t.Errorf("got %d and %d", first.Code, second.Code)
			}
		})
	}
}

func TestOnlyABodyOfAKnownAndBoundedSizeIsReadBeforeAConfiguredWait(t *testing.T) {
	for name, c := range map[string]struct {
		wait   time.Duration
		length int64
		status int
	}{
		"known":     {time.Second, 5, 400},
		"unknown":   {time.Second, -1, 429},
		"too large": {time.Second, proxy.BodyMax + 1, 429},
		"only cold": {0, 5, 429},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, r := newQueueing(t, gate.Config{Wait: c.wait}), requestOf("POST /")
			q.queue.SetCold(c.wait == 0)
			r.ContentLength, r.Body = c.length, io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))
			o := q.start(r)
			q.clients.Wait()
			if o.Code != c.status {
				t.Errorf("%s: got %d, want %d", name, o.Code, c.status)
			}
		})
	}
}

// The first request is in flight from its admission after a second until the third second.
func TestAWaitingRequestStaysInItsQueueWhileTheListenerIsFull(t *testing.T) {
	for _, wait := range []time.Duration{time.Minute, 2500 * time.Millisecond} { // the last attempt ignores the limit
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: wait, Limits: gate.Limits{InFlight: 1}})
			q.share(1)
			q.start(requestOf("GET /?takes=2s"))
			second := q.start(requestOf("GET /"))
			q.clients.Wait()
			second.expect(t, wait.String(), 200, min(wait, 3*time.Second))
			if q.InFlight() != 0 {
				t.Errorf("%d requests are in flight", q.InFlight())
			}
		})
	}
}

func TestAnEarlyRefusalNamesTheLimitThatCannotServeTheQueue(t *testing.T) {
	for want, perMinute := range map[string]int64{`"per-key"`: 2, `"origin/all"`: 100} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: 3500 * time.Millisecond}, keylimittest.Limit(perMinute))
			q.share(1)
			var last *outcome
			for range min(perMinute+1, 4) {
				last = q.start(requestOf("GET /"))
				time.Sleep(100 * time.Millisecond)
			}
			q.clients.Wait()
			if last.Code != 429 || last.took > time.Second || !strings.HasPrefix(last.Header().Get("RateLimit"), want) {
				t.Errorf("got %d after %v with %v, want %s", last.Code, last.took, last.Header(), want)
			}
		})
	}
}

func TestARequestWaitsForFetchedTokensUnlessItsRuleForbidsIt(t *testing.T) {
	for wait, want := range map[time.Duration]int{0: 200, -1: 429} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: wait})
			q.share(5)
			q.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 10})
			o := q.start(requestOf("GET /"))
			q.clients.Wait()
			if o.Code != want {
				t.Errorf("wait %v: got %d", wait, o.Code)
			}
		})
	}
}

func TestACallWaitsForABucketThatHoldsAPeriodWithoutAnySetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueing(t, gate.Config{})
		q.share(1)
		q.limiter.Savings().SetRoom(virtualNow(), &sharedbucket.Capacity{Own: 60e6, Parts: []int64{60e6}})
		o := q.start(requestOf("GET /"))
		q.clients.Wait()
		o.expect(t, "the call", 200, time.Second)
	})
}

// One failed login is allowed. Each request succeeds after 1.4 s, and so frees it again.
func TestARequestWaitsForTheStatusOfEarlierOnesInOrderAndAsLongAsConfigured(t *testing.T) {
	limit := keylimittest.Limit(1)
	limit.CountStatus = []int{401}
	for _, wait := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueing(t, gate.Config{Wait: wait}, limit)
			q.share(100)
			time.Sleep(time.Second)
			var all []*outcome
			for range 8 {
				all = append(all, q.start(requestOf("GET /?takes=1400ms")))
				time.Sleep(10 * time.Millisecond)
			}
			q.clients.Wait()
			for i, o := range all {
				if served := time.Duration(i)*1400*time.Millisecond <= cmp.Or(wait, keycheck.StatusWait); (o.Code == 200) != served {
					t.Errorf("wait %v: request %d gets %d after %v", wait, i, o.Code, o.took)
				}
			}
		})
	}
}

func TestAWaitingRequestIsUnknownOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueing(t, gate.Config{Wait: time.Second})
		q.start(requestOf("GET /"))
		q.clients.Wait()
		if got := metric(t, collector(q.Gate), "budget_gate_unknown_total"); got != 1 {
			t.Errorf("got %v", got)
		}
	})
}

func TestARequestDoesNotWaitForItsKeyIfItsAllowanceIsSpentForLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, allowance, purse := newQueueing(t, gate.Config{Wait: 2 * time.Minute}, keylimittest.Limit(1)), &bucket.Allowance{}, &bucket.Purse{}
		purse.SetWhole(bucket.Whole{Per: "day", Amount: 1, Length: 24 * time.Hour, Sure: true})
		purse.Add(1)
		allowance.Set([]bucket.Window{{{Until: virtualNow() + int64(time.Hour), Purse: purse}}})
		q.replaceLimiter(t, enforce.LimiterConfig{Classes: 1, Allowance: allowance})
		q.share(10)
		q.start(requestOf("GET /"))
		q.clients.Wait()
		o := q.start(requestOf("GET /"))
		q.clients.Wait()
		o.expect(t, "the second request", 429, 0)
		if !strings.Contains(o.Body.String(), "allowance") {
			t.Errorf("got %s", o.Body)
		}
	})
}

func TestAColdNodeAdmitsAHeldRequestAtOnceIfItHasAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueing(t, gate.Config{})
		q.queue.SetCold(true)
		q.share(1)
		time.Sleep(1100 * time.Millisecond)
		for _, want := range []int{200, 503} { // the first takes the only token, and only once
			o := q.start(requestOf("POST /ask?holds&timeout=900ms|Content-Type: application/octet-stream|Body: 192.0.2.1\nGET\n/\na"))
			q.clients.Wait()
			if o.Code != want {
				t.Errorf("got %d, want %d", o.Code, want)
			}
		}
		if got := metric(t, collector(q.Gate), "budget_gate_waits_total"); got != 1 {
			t.Errorf("%v requests have waited", got)
		}
	})
}

func TestAFetchThatBringsNoTokenEndsInAnOrdinaryRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueing(t, gate.Config{})
		q.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 10})
		o := q.start(requestOf("GET /"))
		q.clients.Wait()
		o.expect(t, "the request", 429, time.Second)
	})
}
