package gate_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const monthlyTokens, monthlyCalls = 5000, 50

// allowed is a test gateway whose budgets have allowances (totals per calendar period), and whose
// only key has monthly limits.
type allowed struct {
	gate          *gate.Gate
	url           *url.URL
	bucket        *fixture
	calls, tokens bucket.Purse
}

func newAllowed(t *testing.T, backend http.HandlerFunc, changes ...func(*gate.Config)) *allowed {
	a := &allowed{bucket: newFixture(t, 0, 0)}
	budget := func(name string, purse *bucket.Purse) {
		allowance, rate := &bucket.Allowance{}, 10_000*allocator.Unit
		allowance.Set([]bucket.Window{{{Purse: purse, Until: math.MaxInt64}}})
		purse.Add(100_000)
		a.bucket.lim = enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Allowance: allowance}, 0)
		a.bucket.lim.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}})
		a.bucket.limits = append(a.bucket.limits, gate.Budgets{{Name: name, Classes: []string{"high", "low"}, Limiter: a.bucket.lim}}...)
	}
	budget("calls", &a.calls)
	budget("of-backend", new(bucket.Purse))
	budget("tokens", &a.tokens)
	calls, tokens := keylimittest.Limit(0), keylimittest.Limit(0)
	calls.Default.Amounts = []policy.Amount{{Units: monthlyCalls, Calendar: calendar.Month}}
	tokens.Default.Amounts = []policy.Amount{{Units: monthlyTokens, Calendar: calendar.Month}}
	tokens.Name = "tokens"
	tokens.CostOf = "tokens"
	tokens.Unit = "tokens"
	deps := a.bucket.deps()
	deps.Keys = &keylimittest.New(t, true, calls, tokens).Service
	deps.Spending = spending.New(spending.Config{Node: "a", Random: rand.Uint64})
	cfg := gate.Config{
		Name: "edge", Default: gate.Target{Budget: "calls", Class: "low"}, Backends: to(serve(t, backend)),
		Charges: []gate.Charge{{Budget: "tokens", Class: "low", AskUsage: true, Rule: cost.Rule{Cost: 100, Max: 1e7, Estimate: cost.ByModel, Measure: cost.Tokens}}},
	}
	for _, change := range changes {
		change(&cfg)
	}
	var err error
	if a.gate, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.gate.Close)
	a.url = serve(t, a.gate)
	return a
}

// call sends a request, and returns once its final cost has been charged.
func (a *allowed) call(method, path, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	a.gate.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w
}

func (a *allowed) chat(body string) *httptest.ResponseRecorder {
	return a.call("POST", "/v1/chat/completions", body)
}

func TestAnOutageCostsNoAllowanceAndNoKeyLimit(t *testing.T) {
	var turn atomic.Int64
	a := newAllowed(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		switch n := turn.Add(1) % 5; n {
		case 0:
			stream(w, `data: {"error":{"message":"overloaded"}}`+"\n\n")
		case 1:
			panic(http.ErrAbortHandler)
		default:
			w.WriteHeader([]int{500, 502, 504}[n-2])
		}
	})
	for range 2 * monthlyCalls {
		a.bucket.now.Add(1e9)
		if a.chat(`{"model":"m","max_tokens":900}`).Code == 429 {
			t.Fatal("the outage has spent a limit")
		}
	}
	if calls, tokens := a.calls.Left(), a.tokens.Left(); calls != 100_000 || tokens != 100_000 {
		t.Errorf("%d calls and %d tokens are left of 100,000", calls, tokens)
	}
}

func TestACallThatASecondBackendServesIsNoOutage(t *testing.T) {
	bad := gate.Backend{URL: serve(t, answering(http.StatusInternalServerError)), Budgets: &gate.BackendBudgets{Charges: tokensOf("of-backend")}}
	a := newAllowed(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, chatUsage) }, func(cfg *gate.Config) {
		cfg.Backends = append([]gate.Backend{bad}, cfg.Backends...)
	})
	w := a.chat(aChat)
	if retries := metric(t, collector(a.gate), "budget_gate_retries_total"); w.Code != 200 || retries != 1 {
		t.Fatalf("%d after %v retries", w.Code, retries)
	}
	if calls, tokens := 100_000-a.calls.Left(), 100_000-a.tokens.Left(); calls != 1 || tokens != 42 {
		t.Errorf("it has spent %d calls and %d tokens", calls, tokens)
	}
}

func TestAnEstimateIsHeldAcrossAFailoverAndItsRefusalsAreShort(t *testing.T) {
	var during atomic.Pointer[httptest.ResponseRecorder]
	var gateway atomic.Pointer[allowed]
	bad := gate.Backend{URL: serve(t, answering(http.StatusInternalServerError)), Budgets: &gate.BackendBudgets{Charges: tokensOf("of-backend")}}
	a := newAllowed(t, func(w http.ResponseWriter, _ *http.Request) {
		if a := gateway.Swap(nil); a != nil {
			during.Store(a.chat(aChat))
		}
		io.WriteString(w, chatUsage)
	}, func(cfg *gate.Config) { cfg.Backends = append([]gate.Backend{bad}, cfg.Backends...) })
	gateway.Store(a)
	if w := a.chat(fmt.Sprintf(`{"model":"m","max_tokens":%d}`, monthlyTokens)); w.Code != 200 || metric(t, collector(a.gate), "budget_gate_retries_total") != 1 {
		t.Fatalf("got %d, want 200 after one retry", w.Code)
	}
	if w := during.Load(); w.Code != 429 || w.Header().Get("Retry-After") != "1" {
		t.Errorf("during the call: %d %v", w.Code, w.Header())
	}
	if w := a.chat(aChat); w.Code != 200 {
		t.Errorf("after the call: %d %s", w.Code, w.Body)
	}
}

func TestASessionStaysUnreadWhereNoTokensAreCounted(t *testing.T) {
	const message = `{"cost":4000}`
	m := newMetered(t, tokenCharge(cost.JSON, "cost"), func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Sec-WebSocket-Extensions") == "" {
			t.Error("the session has lost its compression")
		}
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		conn.Write(append([]byte{0x81, byte(len(message))}, message...))
	})
	raw(t, m.url, "GET / HTTP/1.1\nHost: x\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Extensions: permessage-deflate\n\n")
	m.wantPaid(t, 100, "unreported")
}

func TestOnlyTheBucketPaysForMaxTokensThatTheProviderKeeps(t *testing.T) {
	a := newAllowed(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Openai-Processing-Ms", "5")
		io.WriteString(w, `{"usage":{"prompt_tokens":30,"completion_tokens":12}}`)
	})
	for range 3 { // this would exceed the key's limit if the key were charged max_tokens
		if w := a.chat(`{"model":"m","max_tokens":3333}`); w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	if bucket, allowance := a.bucket.tokensLeft(), a.tokens.Left(); bucket != 1 || allowance != 100_000-3*42 {
		t.Errorf("the bucket has %d left, and the allowance %d", bucket, allowance)
	}
	for line, want := range map[string]int{"GET /v1/models": 200, "POST /v1/messages/count_tokens": 200, "POST /v1/messages": 429} {
		if method, path, _ := strings.Cut(line, " "); a.call(method, path, "{}").Code != want || a.bucket.tokensLeft() != 1 {
			t.Errorf("%s with an empty bucket: want %d, and no tokens taken", line, want)
		}
	}
}

func TestABackendThatRefusesStreamOptionsIsAskedOnlyOnce(t *testing.T) {
	var requests atomic.Int64
	a := newAllowed(t, func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Model   string
			Options any `json:"stream_options"`
		}
		json.NewDecoder(r.Body).Decode(&body)
		requests.Add(1)
		switch {
		case body.Model == "wrong":
			http.Error(w, "no such model", 400)
		case body.Options != nil:
			http.Error(w, `{"detail":[{"type":"extra_forbidden","loc":["body","stream_options"]}]}`, http.StatusUnprocessableEntity)
		case body.Model == "tells":
			stream(w, textEvent+usageEvent)
		default:
			stream(w, textEvent)
		}
	})
	for _, tc := range []struct {
		model, answer string
		requests      int64
	}{
		{"tells", textEvent + usageEvent, 2}, {"tells", textEvent + usageEvent, 1},
		// The gate sends stream_options again, or one provoked error would disable usage reporting
		// permanently.
		{"hides", textEvent, 2}, {"hides", textEvent, 2},
		{"wrong", "no such model\n", 1},
	} {
		w := a.chat(fmt.Sprintf(`{"model":%q,"stream":true}`, tc.model))
		if n := requests.Swap(0); w.Body.String() != tc.answer || n != tc.requests {
			t.Errorf("%s: %q after %d requests, want %d", tc.model, w.Body, n, tc.requests)
		}
	}
}

func TestASessionIsNotCompressedAndEndsWhenItsKeyHasSpentItsMonth(t *testing.T) {
	const done = `{"response":{"usage":{"input_tokens":1500,"output_tokens":500}}}`
	a := newAllowed(t, func(w http.ResponseWriter, r *http.Request) {
		if offer := r.Header.Get("Sec-WebSocket-Extensions"); offer != "" {
			t.Errorf("the backend was offered %s", offer)
		}
		conn, from, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		for _, err := from.ReadByte(); err == nil; _, err = from.ReadByte() {
			conn.Write(append([]byte{0x81, byte(len(done))}, done...))
		}
	})
	conn, from := raw(t, a.url, "GET /v1/realtime?model=m HTTP/1.1\nHost: x\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Extensions: permessage-deflate\n\n")
	if res, err := http.ReadResponse(from, nil); err != nil || res.StatusCode != 101 {
		t.Fatal(res, err)
	}
	turns := 0
	for ; turns < 20; turns++ {
		conn.Write([]byte{0})
		if _, err := io.ReadFull(from, make([]byte, 2+len(done))); err != nil {
			break
		}
	}
	if turns < 3 || turns > 4 { // the message that triggers the cut-off may still arrive
		t.Errorf("%d turns of 2,000 tokens for a key with %d", turns, monthlyTokens)
	}
}
