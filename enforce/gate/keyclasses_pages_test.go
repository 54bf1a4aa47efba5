package gate_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

// distantEdge is three gates with clearances, 200 ms apart in virtual time, and one cap for each host.
type distantEdge struct {
	gates  []*gate.Gate
	queues [3]queue.Queue // one for each gate
	keys   clearance.Keys
	counts keylimit.Registry // of all gates
	log    *accesslog.Log
}

func withDistantEdge(t *testing.T, rate int64, cfg gate.Config, test func(*testing.T, *distantEdge), more ...policy.Limit) {
	cfg.Backends = to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") })))
	cfg.Name = "edge"
	cfg.OnUnknown = gate.UnknownAllow
	cfg.Clearance = &clearance.Config{TTL: time.Hour, Challenge: true}
	site := siteLimit(policy.Match{Cleared: new(true)})
	site.Default.Amounts[0].Units = rate
	synctest.Test(t, func(t *testing.T) {
		e := &distantEdge{keys: clearance.Keys{clearance.NewKey([]byte("secret"))}, log: accesslog.New(accesslog.Config{})}
		t.Cleanup(e.log.Close)
		for i, m := range keylimittest.Three(t, 100*time.Millisecond) {
			m.Set(keylimit.NewLimits(append([]policy.Limit{site}, more...), keylimit.Environment{Counter: m.Counter, Wall: time.Now, Registry: &e.counts}))
			deps := newFixture(t, 2, 100).deps()
			deps.Access, deps.Room = e.log, &e.queues[i]
			deps.Keys, deps.ClearanceKeys = &m.Service, new(clearance.CurrentKeys)
			deps.ClearanceKeys.Store(&e.keys)
			g, err := gate.New(cfg, deps)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(g.Close)
			e.gates = append(e.gates, g)
		}
		test(t, e)
	})
}

// load sends requests to one gate over a number of connections, and returns how many were served.
func (e *distantEdge) load(g *gate.Gate, requests, connections int, cleared bool) int {
	return e.loadAccepting(g, "*/*", requests, connections, cleared)
}

// navigate sends requests that can be challenged to one gate, all at once, and returns how many were served.
func (e *distantEdge) navigate(g *gate.Gate, requests int) int {
	return e.loadAccepting(g, "text/html", requests, requests, false)
}

func (e *distantEdge) loadAccepting(g *gate.Gate, accept string, requests, connections int, cleared bool) int {
	var sent, served atomic.Int64
	var running sync.WaitGroup
	for range connections {
		running.Go(func() {
			for sent.Add(1) <= int64(requests) {
				r, w := httptest.NewRequest(http.MethodGet, "http://a.example/", nil), httptest.NewRecorder()
				r.Header.Set("Accept", accept)
				if cleared {
					v := clearance.Visitor{Host: r.Host, Client: netip.MustParseAddrPort(r.RemoteAddr).Addr()}
					r.AddCookie(e.keys.Grant(v, clearance.Clearance{ID: 1, Issued: time.Now().Unix()}, time.Hour, false))
				}
				g.ServeHTTP(w, r)
				if w.Code == http.StatusOK {
					served.Add(1)
				}
			}
		})
	}
	running.Wait()
	return int(served.Load())
}

func TestAFloodDoesNotQueueForItsClass(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		for i, g := range e.gates {
			began := time.Now()
			if served := e.load(g, 1000, 200, false); served > 15 || time.Since(began) > 2*time.Second {
				t.Errorf("node %d served %d requests, and refused the last after %v", i, served, time.Since(began))
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestAListenerThatNeverWaitsDoesNotQueueAPage(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{Wait: -1}, func(t *testing.T, e *distantEdge) {
		if served := e.load(e.gates[0], 20, 20, false); served > 6 {
			t.Errorf("%d of 20 requests passed", served)
		}
	})
}

func TestAPageThatExceedsItsClassIsDelayedInsteadOfRefused(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		if served := e.load(e.gates[0], 20, 20, false); served != 20 {
			t.Errorf("%d of 20 requests passed", served)
		}
	})
}

func TestAPageIsAlsoDelayedInANodesFirstSecond(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		e.queues[0].SetCold(true)
		if served := e.load(e.gates[0], 20, 20, false); served != 20 {
			t.Errorf("%d of 20 requests passed", served)
		}
	})
}

func TestANavigationWaitsInTheShortQueueInsteadOfBeingChallenged(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		for i, g := range e.gates {
			if served := e.navigate(g, 16); served != 16 {
				t.Errorf("node %d served %d of 16 navigations", i, served)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

// A distant owner's response refuses all of them at the same moment, when the queue is still empty.
func TestNavigationsBeyondTheShortQueueAreChallengedAndFloodNoClass(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		for i, g := range e.gates {
			var crawler sync.WaitGroup
			crawler.Go(func() {
				if served := e.navigate(g, 300); served > 16+5 {
					t.Errorf("node %d served %d navigations", i, served)
				}
			})
			time.Sleep(time.Second)
			if served := e.load(g, 20, 20, false); served != 20 {
				t.Errorf("node %d served %d of a page's 20 requests", i, served)
			}
			crawler.Wait()
			time.Sleep(5 * time.Second)
		}
	})
}
