package gate_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

func TestListenersOfOneNameInAChainEachAddToVia(t *testing.T) {
	w, u := newFixture(t, 10, 10), origin(t, echo)
	for range 2 {
		u = serve(t, w.gate(gate.Config{Backends: to(u)}))
	}
	got := send(t, "GET", u, "/", "Via: 1.0 cdn").echoed(t).Header.Get("Via")
	if !regexp.MustCompile(`^1\.0 cdn(, 1\.1 subak-\w{8}){2}$`).MatchString(got) {
		t.Errorf("Via: %q", got)
	}
}

func TestALoopEndsWith508AfterOneRound(t *testing.T) {
	w := newFixture(t, 10, 10)
	var first atomic.Pointer[gate.Gate]
	u := serve(t, likeGate{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { first.Load().ServeHTTP(w, r) })})
	first.Store(w.gate(gate.Config{Backends: to(serve(t, w.gate(gate.Config{Backends: to(u)})))}))
	wantStatus(t, send(t, "GET", u, "/", "Connection: Via"), http.StatusLoopDetected)
	if charged, loops := w.counts(1).Admitted, metric(t, collector(first.Load()), "budget_gate_loops_total"); charged != 2 || loops != 1 {
		t.Errorf("%d charged and %v loops, want 2 and 1", charged, loops)
	}
}

func TestServingOneRequestTwiceIsNoLoop(t *testing.T) {
	g := newFixture(t, 10, 10).gate(gate.Config{Backends: to(origin(t, echo))})
	for _, prior := range [][]string{nil, {"1.1 cdn"}} {
		r, again := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		r.Header["Via"] = prior
		g.ServeHTTP(httptest.NewRecorder(), r)
		g.ServeHTTP(again, r)
		if again.Code != http.StatusOK {
			t.Errorf("Via %q: status %d", prior, again.Code)
		}
	}
}
