package gate_test

import (
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/shed"
)

// replace renews and closes a gate, as a node does on a new config epoch or a reload.
func (w *fixture) replace(old *gate.Gate, cfg gate.Config) *gate.Gate {
	w.t.Helper()
	g, err := old.Renew(cfg, w.limits)
	if err != nil {
		w.t.Fatal(err)
	}
	old.Close()
	w.t.Cleanup(g.Close)
	return g
}

func answersAtOnce(*http.Request) (time.Duration, error) { return 0, nil }

func TestARenewedGateShedsAsBefore(t *testing.T) {
	for name, tc := range map[string]struct {
		next        shed.Load
		then, later int // out of 100 requests
	}{
		"the same limit":              {shed.Load{Memory: 1}, 100, 100},
		"another that is exceeded":    {shed.Load{Memory: 2}, 100, 100},
		"another that is not reached": {shed.Load{Memory: 1 << 60}, 100, 0},
		"none":                        {shed.Load{}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, cfg := newFixture(t, 1000, 1000), gate.Config{Shed: shed.Load{Memory: 1}}
			g := w.bubbleGate(&cfg, answersAtOnce)
			shedOf100 := func(pause time.Duration) (n int) {
				for range 100 {
					time.Sleep(pause)
					if statusFor(g, "/", "") == http.StatusServiceUnavailable {
						n++
					}
				}
				return n
			}
			shedOf100(100 * time.Millisecond)
			cfg.Shed = tc.next
			g = w.replace(g, cfg)
			then := shedOf100(0)
			shedOf100(100 * time.Millisecond)
			if later := shedOf100(0); then != tc.then || later != tc.later {
				t.Errorf("%s: %d shed at once and %d later, want %d and %d", name, then, later, tc.then, tc.later)
			}
		})
	}
}

func TestARenewedGateAvoidsTheBackendThatFailed(t *testing.T) {
	a, b, c := mustURL("http://a"), mustURL("http://b"), mustURL("http://c")
	for name, tc := range map[string]struct {
		change func(*gate.Config)
		tries  int
	}{
		"nothing changes":          {func(*gate.Config) {}, 0},
		"it moves in the list":     {func(cfg *gate.Config) { cfg.Backends = to(c, b, a) }, 0},
		"its weight changes":       {func(cfg *gate.Config) { cfg.Backends[0].Weight = 9 }, 0},
		"the timeout changes":      {func(cfg *gate.Config) { cfg.ResponseTimeout = time.Hour }, 0},
		"it is another one by now": {func(cfg *gate.Config) { cfg.Backends = to(mustURL("https://a"), b) }, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, cfg, tries := newFixture(t, 1000, 1000), gate.Config{}, 0
			g := w.bubbleGate(&cfg, func(r *http.Request) (time.Duration, error) {
				if r.URL.Host != "a" {
					return 0, nil
				}
				tries++
				return 0, errNoConnection
			})
			statusFor(g, "/", "")
			tc.change(&cfg)
			g, tries = w.replace(g, cfg), 0
			for range 20 {
				statusFor(g, "/", "")
			}
			if tries != tc.tries {
				t.Errorf("%s: %d tries, want %d", name, tries, tc.tries)
			}
		})
	}
}

func TestBackendsKeepTheirTurnsAcrossRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, cfg, order := newFixture(t, 1000, 1000), gate.Config{}, ""
		g := w.bubbleGate(&cfg, func(r *http.Request) (time.Duration, error) { order += r.URL.Host; return 0, nil })
		for range 4 {
			statusFor(g, "/", "")
			g = w.replace(g, cfg)
		}
		if order != "abab" {
			t.Errorf("backends %q, want abab", order)
		}
	})
}

func TestARepeatIsKnownAcrossARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, cfg := newFixture(t, 1, 1), gate.Config{}
		g := w.bubbleGate(&cfg, answersAtOnce)
		for statusFor(g, "/", "") == http.StatusOK {
		}
		statusFor(w.replace(g, cfg), "/", "")
		if got := w.counts(1); got.Retries != 1 {
			t.Errorf("%+v, want one repeat", got)
		}
	})
}

func TestOnlyTheNewestGateThatServesSetsTheSeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, 1000, 1000)
		cfg := gate.Config{Concurrency: proxy.Concurrency{PerTenant: 1}, Tenant: charging.TenantSource{Header: "X-Team"}}
		old := w.bubbleGate(&cfg, func(*http.Request) (time.Duration, error) { time.Sleep(time.Second); return 0, nil })
		cfg.Concurrency.PerTenant = 3
		g := w.replace(old, cfg)
		cfg.Concurrency.PerTenant = 2
		discarded, err := g.Renew(cfg, w.limits)
		if err != nil {
			t.Fatal(err)
		}
		discarded.Close()

		var clients sync.WaitGroup
		got := make([]int, 4)
		// The replaced gate gets its first request only after the new gate has served one.
		for i, at := range []*gate.Gate{g, old, g, g} {
			clients.Go(func() { got[i] = statusFor(at, "/", "x") })
			time.Sleep(time.Millisecond)
		}
		clients.Wait()
		if want := []int{200, 200, 200, 429}; !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}

// One request is at the backend and another waits for a concurrency slot when a new config epoch
// replaces the limiter and renumbers the classes.
func TestRequestsUnderWayFollowTheirLimiterToItsSuccessor(t *testing.T) {
	measured := []gate.Charge{{Budget: "origin", Class: "low", Rule: cost.Rule{Measure: cost.Time, Max: 5000}}}
	for name, tc := range map[string]struct {
		charges  []gate.Charge
		from     []int
		status   int
		admitted int64 // units admitted in the first class of the new limiter
	}{
		"a fixed cost":      {nil, []int{1, 0}, 200, 2},
		"a measured cost":   {measured, []int{1, 0}, 200, 2000},
		"the class is gone": {nil, []int{-1, 0}, 429, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t, 10_000, 10_000)
			g := w.bubbleGate(&gate.Config{
				Charges: tc.charges, Headers: answer.X, Tenant: charging.TenantSource{Client: true},
				Concurrency: proxy.Concurrency{PerTenant: 1, Queue: 1, QueueTimeout: time.Minute},
			}, func(*http.Request) (time.Duration, error) { return time.Second, nil })
			var clients sync.WaitGroup
			first, second := httptest.NewRecorder(), httptest.NewRecorder()
			for _, to := range []*httptest.ResponseRecorder{first, second} {
				clients.Go(func() { g.ServeHTTP(to, httptest.NewRequest("GET", "/", nil)) })
				synctest.Wait()
			}
			rate := 10_000 * allocator.Unit
			w.lim = w.lim.Succeed(w.now.Load(), enforce.LimiterConfig{Classes: 2}, tc.from,
				[]bucket.Step{{Until: math.MaxInt64, Total: 2 * rate, Classes: []allocator.Rate{rate, rate}}})
			clients.Wait()
			if got := w.counts(0).Admitted; second.Code != tc.status || got != tc.admitted {
				t.Errorf("%s: status %d with %d admitted, want %d with %d", name, second.Code, got, tc.status, tc.admitted)
			}
			if tc.status == 200 && first.Header().Get("X-Ratelimit-Remaining") == "0" {
				t.Errorf("%s: the first client is told that nothing is left", name)
			}
			if tc.status == 429 && second.Header().Get("Retry-After") == "" {
				t.Errorf("%s: the second client is told not to come back", name)
			}
		})
	}
}

// The quota headers must use the time of the response, not of the request. Reading a bucket with an
// old timestamp understates its tokens by the amount that has overflowed since then.
func TestASlowResponseReportsTheCurrentQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFixture(t, 100, 100).bubbleGate(&gate.Config{Headers: answer.X}, func(*http.Request) (time.Duration, error) { return time.Minute, nil })
		var other sync.WaitGroup
		defer other.Wait()
		other.Go(func() { time.Sleep(30 * time.Second); statusFor(g, "/", "") })
		got := httptest.NewRecorder()
		g.ServeHTTP(got, httptest.NewRequest("GET", "/", nil))
		if left := got.Header().Get("X-Ratelimit-Remaining"); left != "100" {
			t.Errorf("%s remain of a full bucket of 100", left)
		}
	})
}

// countingBackend is a real server that counts its connections.
type countingBackend struct {
	url    *url.URL
	opened atomic.Int64
	closed chan struct{} // gets a value for each connection that ends
}

func newCountingBackend(t *testing.T) *countingBackend {
	b := &countingBackend{closed: make(chan struct{}, 100)}
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			b.opened.Add(1)
		case http.StateClosed:
			b.closed <- struct{}{}
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	b.url = mustURL(s.URL)
	return b
}

func (b *countingBackend) awaitClose(t *testing.T, when string) {
	t.Helper()
	select {
	case <-b.closed:
	case <-time.After(30 * time.Second):
		t.Fatalf("the idle connection stays open %s", when)
	}
}

func TestIdleConnectionsLastAsLongAsTheirBackend(t *testing.T) {
	w, stays, goes := newFixture(t, 1000, 1000), newCountingBackend(t), newCountingBackend(t)
	cfg := gate.Config{Name: "edge", Backends: to(stays.url, goes.url), Default: gate.Target{Budget: "origin", Class: "low"}}
	g := w.gate(cfg)
	want := func(when string, opened int64) {
		t.Helper()
		for range 2 {
			if status := statusFor(g, "/", ""); status != http.StatusOK {
				t.Fatalf("%s: status %d", when, status)
			}
		}
		if got := stays.opened.Load(); got != opened {
			t.Fatalf("%s: %d connections were opened, want %d", when, got, opened)
		}
	}
	want("at first", 1)

	old := g
	g = w.replace(g, cfg)
	old.Close()
	want("after an epoch", 1)

	discarded, err := g.Renew(cfg, w.limits)
	if err != nil {
		t.Fatal(err)
	}
	discarded.Close()
	want("after a reload that was given up", 1)

	cfg.Backends = to(stays.url)
	g = w.replace(g, cfg)
	goes.awaitClose(t, "after its backend is gone")
	want("after another backend is gone", 1)

	cfg.ResponseTimeout = time.Hour
	g = w.replace(g, cfg)
	stays.awaitClose(t, "with the former timeout")
	want("with another timeout", 2)

	g.Close()
	stays.awaitClose(t, "after the last gate is closed")
}
