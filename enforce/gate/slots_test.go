package gate_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/capacity"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// stalledNode is a node with 90 slots, whose origin never responds.
type stalledNode struct {
	*fixture
	slots    *capacity.Pool
	backends []gate.Backend
	arrived  chan struct{}
	clients  sync.WaitGroup
	waiting  context.Context
	leave    context.CancelFunc
	wait     time.Duration
	keys     *keylimit.Service          // nil without key limits
	refusal  *httptest.ResponseRecorder // the 503 that ended the last fill
}

func newStalledNode(t *testing.T) *stalledNode {
	n := &stalledNode{fixture: newFixture(t, 1000, 1000), slots: capacity.NewPool(90), arrived: make(chan struct{})}
	n.backends = to(origin(t, func(_ http.ResponseWriter, r *http.Request) {
		n.arrived <- struct{}{}
		<-r.Context().Done()
	}))
	n.waiting, n.leave = context.WithCancel(t.Context())
	t.Cleanup(n.clients.Wait)
	return n
}

func (n *stalledNode) listener(limits gate.Limits) *gate.Gate {
	deps := n.deps()
	deps.Slots = n.slots
	deps.Keys = n.keys
	g, err := gate.New(gate.Config{
		Name: "edge", Backends: n.backends, Limits: limits, Default: gate.Target{Budget: "origin", Class: "low"}, ResponseTimeout: -1, Wait: n.wait,
		Rules: []gate.Rule{{Match: matchspec.Match{Path: "/high"}, Target: gate.Target{Budget: "origin", Class: "high"}}},
	}, deps)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(g.Close)
	return g
}

// fill sends requests until one gets 503, and returns how many have reached the origin.
func (n *stalledNode) fill(g *gate.Gate, target string) (forwarded int) {
	n.t.Helper()
	for ; ; forwarded++ {
		w, ended := httptest.NewRecorder(), make(chan struct{})
		n.clients.Go(func() {
			defer close(ended)
			g.ServeHTTP(w, httptest.NewRequestWithContext(n.waiting, http.MethodGet, target, nil))
		})
		select {
		case <-n.arrived:
		case <-ended:
			if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
				n.t.Fatalf("after %d requests: status %d, %v", forwarded, w.Code, w.Header())
			}
			n.refusal = w
			return forwarded
		}
	}
}

func TestStalledRequestsLeaveRoomForHigherClassesAndOtherListeners(t *testing.T) {
	n := newStalledNode(t)
	g, other := n.listener(gate.Limits{}), n.listener(gate.Limits{})
	if got, want := [...]int{n.fill(g, "/low"), n.fill(g, "/high"), n.fill(other, "/high")}, [...]int{45, 40, 5}; got != want {
		t.Errorf("the low class, the high class and another listener got %v slots, want %v", got, want)
	}
	if got := n.counts(1).Offered; got != 45 {
		t.Errorf("%d requests of the low class were charged", got)
	}
	if faults := fault.Strings(g.Faults()); len(faults) != 1 || !strings.Contains(faults[0], "limits.in_flight") {
		t.Errorf("faults: %q", faults)
	}
	n.leave()
	n.clients.Wait()
	n.now.Add(int64(time.Minute))
	if n.slots.Taken() != 0 || len(fault.Strings(g.Faults())) != 0 {
		t.Errorf("afterwards, %d slots are taken, and the faults are %q", n.slots.Taken(), fault.Strings(g.Faults()))
	}
}

func TestAConfiguredLimitOnRequestsInFlightReplacesTheDefault(t *testing.T) {
	n := newStalledNode(t)
	g := n.listener(gate.Limits{InFlight: 100})
	if got := n.fill(g, "/low"); got != 100 || len(fault.Strings(g.Faults())) != 0 {
		t.Errorf("%d requests are in flight, and the faults are %q", got, fault.Strings(g.Faults()))
	}
}

func TestRequestsWithLargeHeadsTakeMoreSlots(t *testing.T) {
	n := newStalledNode(t)
	if got := n.fill(n.listener(gate.Limits{}), "/low?"+strings.Repeat("a", 60_000)); got != 14 {
		t.Errorf("%d requests are in flight, want 3 with one slot and 11 with four", got)
	}
}

func TestAStalledDomainLeavesRoomForOtherDomains(t *testing.T) {
	site := keylimittest.Limit(1000, policy.Source{From: policy.Host})
	site.Keys = map[string]policy.Allowed{"*.a.example": keylimittest.PerMinute(1000)}
	for _, limits := range []gate.Limits{{}, {InFlight: 80}} {
		n := newStalledNode(t)
		n.keys = &keylimittest.New(t, true, site).Service
		g := n.listener(limits)
		for round := range 2 { // the second shows that the slots were released
			first := n.fill(g, "http://www.a.example/high")
			if faults := fault.Strings(g.Faults()); round == 0 && (len(faults) != 1 || !strings.Contains(faults[0], "*.a.example")) {
				t.Errorf("%+v: faults: %q", limits, faults)
			}
			if n.refusal.Header().Get("Connection") != "close" {
				t.Errorf("%+v: the refused visitor keeps its connection", limits)
			}
			got := [...]int{first, n.fill(g, "http://static.a.example/high"), n.fill(g, "http://b.example/high"), n.fill(g, "http://c.example/high")}
			if want := [...]int{40, 0, 20, 10}; got != want {
				t.Errorf("%+v: a host, another of its line, and two more domains got %v slots, want %v", limits, got, want)
			}
			n.leave()
			n.clients.Wait()
			n.waiting, n.leave = context.WithCancel(t.Context())
		}
	}
}

func TestARequestThatItsBudgetRefusesKeepsNoSlotOfItsDomain(t *testing.T) {
	n := newStalledNode(t)
	n.fixture = newFixture(t, 0, 0)
	n.wait = time.Millisecond // so that each request makes several attempts
	n.keys = &keylimittest.New(t, true, keylimittest.Limit(1000, policy.Source{From: policy.Host})).Service
	g := n.listener(gate.Limits{})
	for i := range 100 {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://a.example/high", nil))
		if w.Code != http.StatusTooManyRequests || n.slots.Taken() != 0 {
			t.Fatalf("request %d: status %d, and %d slots are taken", i, w.Code, n.slots.Taken())
		}
	}
}

// stalledTransport never responds.
type stalledTransport struct{}

func (stalledTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestABurstThatWaitsForItsOwnerKeepsToItsDomainsSlots(t *testing.T) {
	site := keylimittest.Limit(1000, policy.Source{From: policy.Host})
	site.Strict = true // so that every request waits for another node
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1000, 1000)
		f.clock = func() int64 {
			runtime.Gosched() // other requests then run between the steps of a decision, as on a busy machine
			return f.now.Load()
		}
		deps := f.deps()
		for _, m := range keylimittest.Three(t, 100*time.Millisecond) {
			m.Set(keylimit.NewLimits([]policy.Limit{site}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
			deps.Keys = &m.Service
		}
		deps.Slots, deps.Transport = capacity.NewPool(900), stalledTransport{}
		g, err := gate.New(gate.Config{Name: "edge", Backends: to(&url.URL{Scheme: "http", Host: "origin.invalid"}), Default: gate.Target{Budget: "origin", Class: "high"}}, deps)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.Close)
		var clients sync.WaitGroup
		t.Cleanup(clients.Wait)
		for range 800 {
			clients.Go(func() {
				g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://a.example/", nil))
			})
		}
		time.Sleep(5 * time.Second)
		if taken := deps.Slots.Taken(); taken != 400 {
			t.Errorf("the domain holds %d slots, want 400", taken)
		}
	})
}
