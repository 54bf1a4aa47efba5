package gate_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/matchspec"
)

const (
	chatPath  = "/v1/chat/completions"
	aChat     = `{"model":"gpt-4o","messages":[]}`
	chatUsage = `{"usage":{"total_tokens":42}}`
)

// deployment is a backend that counts its requests and can be made to fail.
type deployment struct {
	gate.Backend
	calls atomic.Int64
	fails atomic.Pointer[http.HandlerFunc]
}

func newDeployment(t *testing.T, name string) *deployment {
	d := &deployment{}
	d.SetHeaders = &http.Header{"X-For-" + name: {"1"}}
	d.URL = origin(t, func(w http.ResponseWriter, r *http.Request) {
		d.calls.Add(1)
		body, _ := io.ReadAll(r.Body)
		for field := range r.Header {
			if strings.HasPrefix(field, "X-For-") && field != "X-For-"+name {
				t.Errorf("%s got the header %s", name, field)
			}
		}
		if fail := d.fails.Load(); fail != nil {
			(*fail)(w, r)
			return
		}
		w.Header().Set("X-From", fmt.Sprint(name, " ", len(body)))
		io.WriteString(w, chatUsage)
	})
	return d
}

func (d *deployment) fail(h http.HandlerFunc) { d.fails.Store(&h) }

func answering(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"error":{"message":"no"}}`, status) }
}

// account is a test listener with the budget "origin", and with additional budgets that are looked
// up by name.
type account struct {
	*fixture
	more    map[string]*fixture
	current atomic.Pointer[gate.Gate]
	url     *url.URL
}

func newAccount(t *testing.T, budgets map[string]int64) *account {
	a := &account{fixture: newFixture(t, 100, 100), more: map[string]*fixture{}}
	for name, rate := range budgets {
		a.more[name] = newFixture(t, 0, rate)
		a.more[name].limits[0].Name = name
		a.limits = append(a.limits, a.more[name].limits...)
	}
	return a
}

func (a *account) open(cfg gate.Config) {
	a.current.Store(a.gate(cfg))
	cfg.Name = "edge"
	a.url, _ = serveWith(a.t.(*testing.T), cfg, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { a.current.Load().ServeHTTP(w, r) }))
}

// call sends a request, and returns once the handler has finished and made its last charge.
func (a *account) call(t *testing.T, path, body string, header ...string) response {
	t.Helper()
	r, _ := http.NewRequest(http.MethodPost, a.url.String()+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	res, err := plainClient(t, 1).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	eventually(t, "the handler's end", func() bool { return a.metric(t, "requests_in_flight") == 0 })
	return response{res, string(text)}
}

func (a *account) metric(t *testing.T, name string) float64 {
	return metric(t, collector(a.current.Load()), "budget_gate_"+name)
}

func tokensOf(budget string) []gate.Charge {
	c := tokenCharge(cost.Tokens)
	c.Budget = budget
	return []gate.Charge{c}
}

func (d *deployment) paying(calls, tokens string) gate.Backend {
	b := d.Backend
	b.Budgets = &gate.BackendBudgets{Target: gate.Target{Budget: calls, Class: "low"}, Charges: tokensOf(tokens)}
	return b
}

func TestARuleMatchesTheModelAndHasItsOwnBackends(t *testing.T) {
	a, usual, special := newAccount(t, nil), newDeployment(t, "Usual"), newDeployment(t, "Special")
	a.open(gate.Config{Backends: []gate.Backend{usual.Backend}, Rules: []gate.Rule{
		{Match: matchspec.Match{Path: "/files"}, Target: gate.Target{Budget: "origin", Class: "low"}},
		{Match: matchspec.Match{Model: "gpt-4o*"}, Target: gate.Target{Budget: "origin", Class: "high"}, Backends: []gate.Backend{special.Backend}},
	}})
	form := "--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\ngpt-4o-transcribe\r\n--b--\r\n"
	for _, tc := range []struct{ path, body, header, want string }{
		{chatPath, aChat, "X: 1", "Special"},
		{chatPath, `{"model":"GPT-4\u004f-mini"}`, "Content-Type: text/plain", "Special"},
		{chatPath, `{"messages":[{"model":"gpt-4o"}],"model":"o3"}`, "X: 1", "Usual"},
		{"/openai/deployments/gpt-4o-eu/chat/completions", `{}`, "X: 1", "Special"},
		{"/v1beta/models/gpt-4o:generateContent", `{}`, "X: 1", "Special"},
		{"/model/gpt-4o/converse", `{}`, "X: 1", "Special"},
		{"/v1/audio/transcriptions", form, "Content-Type: multipart/form-data; boundary=b", "Special"},
		{"/v1/messages/count_tokens", aChat, "X: 1", "Special"},
		{"/files", `{"model":"gpt-4o", and no JSON`, "Content-Encoding: gzip", "Usual"},
		{chatPath, `{"model":"o3","model":"gpt-4o"}`, "X: 1", ""},
		{chatPath, `{"model":"o3"} {"model":"gpt-4o"}`, "X: 1", ""},
		{chatPath, aChat, "Content-Encoding: gzip", ""},
	} {
		high, calls := a.counts(0).Admitted, usual.calls.Load()+special.calls.Load()
		got := a.call(t, tc.path, tc.body, tc.header)
		if tc.want == "" {
			if got.StatusCode != http.StatusBadRequest || usual.calls.Load()+special.calls.Load() != calls {
				t.Errorf("%s with %s: %d %s", tc.body, tc.header, got.StatusCode, got.body)
			}
		} else if from := got.Header.Get("X-From"); from != fmt.Sprint(tc.want, " ", len(tc.body)) || (a.counts(0).Admitted > high) != (tc.want == "Special") {
			t.Errorf("%s %s: %d from %q, want %s: %s", tc.path, tc.body, got.StatusCode, from, tc.want, got.body)
		}
	}

	_, answers := raw(t, a.url, "POST /v1/responses HTTP/1.1\nHost: x\nContent-Type: audio/wav\nContent-Length: 70000000\n\n")
	if got := statuses(answers); len(got) != 1 || got[0] != http.StatusRequestEntityTooLarge {
		t.Errorf("a body that is too large to read gets %v", got)
	}
	_, answers = raw(t, a.url, "POST /v1/files HTTP/1.1\nHost: x\nContent-Type: audio/wav\nContent-Length: 70000000\nExpect: 100-continue\n\n")
	if line, _ := answers.ReadString('\n'); !strings.Contains(line, " 100 ") {
		t.Errorf("a large file, which uses no tokens, gets %s", line)
	}
	res, err := plainClient(t, 2).Post(a.url.String()+chatPath, "application/grpc", io.MultiReader(strings.NewReader(aChat)))
	if err != nil || res.Header.Get("X-From") != "" {
		t.Errorf("a call that says that it is gRPC passes unread: %v, %v", res, err)
	}
}

func TestTheBackendsOfARuleKeepTheirHealthOverAReload(t *testing.T) {
	a, usual, bad, good := newAccount(t, nil), newDeployment(t, "Usual"), newDeployment(t, "Bad"), newDeployment(t, "Good")
	bad.fail(answering(http.StatusBadGateway))
	low := gate.Target{Budget: "origin", Class: "low"}
	cfg := gate.Config{Name: "edge", Default: low, Backends: []gate.Backend{usual.Backend}, Rules: []gate.Rule{
		{Match: matchspec.Match{Model: "gpt-*"}, Target: low, Backends: []gate.Backend{bad.Backend, good.Backend}},
	}}
	a.open(cfg)
	for range 12 {
		wantStatus(t, a.call(t, chatPath, aChat), http.StatusOK)
	}
	cfg.Rules = append([]gate.Rule{{Match: matchspec.Match{Model: "o3"}, Target: low, Backends: []gate.Backend{usual.Backend}}}, cfg.Rules...)
	next, err := a.current.Load().Renew(cfg, a.limits)
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	a.current.Swap(next).Close()
	for range 4 {
		wantStatus(t, a.call(t, chatPath, aChat), http.StatusOK)
	}
	if bad.calls.Load() != 5 || len(fault.Strings(next.Faults())) != 1 {
		t.Errorf("the failing backend got %d calls, and the faults are %q", bad.calls.Load(), fault.Strings(next.Faults()))
	}
}

func TestACallGoesToABackendWithCapacityAndIsRefusedOnce(t *testing.T) {
	a := newAccount(t, map[string]int64{"calls-a": 2, "calls-b": 5, "tokens-a": tokensAtFirst, "tokens-b": tokensAtFirst})
	one, two := newDeployment(t, "One"), newDeployment(t, "Two")
	a.open(gate.Config{RetryBy: gate.RetryOff, Backends: []gate.Backend{one.paying("calls-a", "tokens-a"), two.paying("calls-b", "tokens-b")}})
	for range 7 {
		wantStatus(t, a.call(t, chatPath, aChat), http.StatusOK)
	}
	wantStatus(t, a.call(t, chatPath, aChat), http.StatusTooManyRequests)
	got := [...]int64{
		one.calls.Load(), two.calls.Load(), tokensAtFirst - a.more["tokens-a"].tokensLeft(), tokensAtFirst - a.more["tokens-b"].tokensLeft(),
		100 - a.tokensLeft(), a.more["calls-a"].counts(1).Refused + a.more["calls-b"].counts(1).Refused,
	}
	if want := [...]int64{2, 5, 2 * 42, 5 * 42, 7, 1}; got != want {
		t.Errorf("calls and tokens of each, the listener's calls, and refusals: %v, want %v", got, want)
	}
}

func TestNoCallFailsWhileOneOfTwoDeploymentsDoesAndATeamPaysOnce(t *testing.T) {
	failures := map[string]http.HandlerFunc{
		"429": answering(http.StatusTooManyRequests), "500": answering(http.StatusInternalServerError), "529": answering(529), "down": nil,
		"hangs up": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"error event": func(w http.ResponseWriter, _ *http.Request) {
			stream(w, "event: error\n")
			stream(w, "data: {}\n\n")
		},
	}
	for name, failure := range failures {
		for _, choice := range []string{"weights", "budgets", "steering"} {
			t.Run(name+", by "+choice, func(t *testing.T) {
				const calls = 4
				a := newAccount(t, map[string]int64{"calls-a": 100, "calls-b": 100, "tokens": tokensAtFirst, "tokens-a": tokensAtFirst, "tokens-b": tokensAtFirst})
				bad, good := newDeployment(t, "Bad"), newDeployment(t, "Good")
				bad.fail(failure)
				if failure == nil {
					bad.URL = &url.URL{Scheme: "http", Host: closedPort(t)}
				}
				cfg := gate.Config{Backends: []gate.Backend{bad.Backend, good.Backend}, Charges: tokensOf("tokens")}
				switch choice {
				case "budgets":
					cfg.Backends = []gate.Backend{bad.paying("calls-a", "tokens-a"), good.paying("calls-b", "tokens-b")}
				case "steering":
					cfg.Steering = &proxy.Steering{Table: route.NewTable([]string{"bad", "good"}, []float64{1000, 1000})}
				}
				a.open(cfg)
				body := aChat
				if name == "429" { // use a body large enough to be buffered outside the Go heap
					body += strings.Repeat(" ", 300<<10)
				}
				for range calls {
					wantHeader(t, a.call(t, chatPath, body), "X-From", fmt.Sprint("Good ", len(body)))
				}
				paid := func(budget string) int64 { return tokensAtFirst - a.more[budget].tokensLeft() }
				if 100-a.tokensLeft() != calls || paid("tokens") != calls*42 || a.metric(t, "retries_total") == 0 || a.metric(t, "kept_body_bytes") != 0 {
					t.Errorf("paid %d calls and %d tokens, after %v retries", 100-a.tokensLeft(), paid("tokens"), a.metric(t, "retries_total"))
				}
				// A backend that closed the connection may have processed the call, so its budget
				// may be charged.
				if choice == "budgets" && (paid("tokens-b") != calls*42 || paid("tokens-a") > calls && name != "hangs up") {
					t.Errorf("the failing backend's budget paid %d tokens, and the other's %d", paid("tokens-a"), paid("tokens-b"))
				}
			})
		}
	}
}

// closedPort returns a local address that refuses connections. An open client connection keeps the
// port in use, so that no other test can listen on it.
func closedPort(t *testing.T) string {
	c, err := net.Dial("tcp", serve(t, http.NotFoundHandler()).Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr().String()
}

func TestAFailureIsReturnedIfNoOtherBackendMayTakeTheCall(t *testing.T) {
	for name, tc := range map[string]struct {
		status, attempts int
		path             string
		change           func(cfg *gate.Config, one, two *deployment)
	}{
		"both fail":         {503, 2, chatPath, func(*gate.Config, *deployment, *deployment) {}},
		"the call is wrong": {400, 1, chatPath, func(*gate.Config, *deployment, *deployment) {}},
		"no retries":        {503, 1, chatPath, func(cfg *gate.Config, _, _ *deployment) { cfg.Retry.Attempts = -1 }},
		"a plain listener":  {503, 1, chatPath, func(cfg *gate.Config, _, _ *deployment) { cfg.Charges = nil }},
		"the other is full": {503, 1, chatPath, func(cfg *gate.Config, one, two *deployment) {
			cfg.Backends = []gate.Backend{one.Backend, two.paying("dry", "tokens-b")}
		}},
	} {
		a, one, two := newAccount(t, map[string]int64{"tokens": tokensAtFirst, "tokens-b": tokensAtFirst, "dry": 0}), newDeployment(t, "One"), newDeployment(t, "Two")
		one.fail(answering(tc.status))
		two.fail(answering(tc.status))
		cfg := gate.Config{Backends: []gate.Backend{one.Backend, two.Backend}, Charges: tokensOf("tokens")}
		tc.change(&cfg, one, two)
		a.open(cfg)
		got := a.call(t, tc.path, aChat)
		if n := one.calls.Load() + two.calls.Load(); got.StatusCode != tc.status || !strings.Contains(got.body, `"no"`) || n != int64(tc.attempts) {
			t.Errorf("%s: %d %s after %d attempts", name, got.StatusCode, got.body, n)
		}
	}
}

func TestABackendWhoseBudgetIsNotInForceGetsNoCall(t *testing.T) {
	a, one, two := newAccount(t, map[string]int64{"calls-b": 9, "tokens-b": tokensAtFirst}), newDeployment(t, "One"), newDeployment(t, "Two")
	deps := a.deps()
	deps.Missing = func(gate.Target) {}
	for want, backends := range map[int][]gate.Backend{
		http.StatusOK:                 {one.paying("calls-b", "gone"), two.paying("calls-b", "tokens-b")},
		http.StatusServiceUnavailable: {one.paying("gone", "tokens-b")},
	} {
		g, err := gate.New(gate.Config{Name: "edge", Backends: backends}, deps) // only the backends have budgets
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		a.current.Store(g)
		a.url = serve(t, g)
		for range 2 {
			wantStatus(t, a.call(t, chatPath, aChat), want)
		}
	}
	if one.calls.Load() != 0 || a.more["calls-b"].tokensLeft() != 7 {
		t.Errorf("it got %d calls, and the other has capacity for %d", one.calls.Load(), a.more["calls-b"].tokensLeft())
	}
}

func TestACallThatHasFailedWaitsForTheOtherBackend(t *testing.T) {
	a, bad, good := newAccount(t, map[string]int64{"calls-b": 1, "tokens-b": tokensAtFirst}), newDeployment(t, "Bad"), newDeployment(t, "Good")
	bad.fail(answering(http.StatusServiceUnavailable))
	a.open(gate.Config{Wait: time.Hour, Backends: []gate.Backend{bad.Backend, good.paying("calls-b", "tokens-b")}})
	wantStatus(t, a.call(t, chatPath, aChat), http.StatusOK)
	status := make(chan int)
	go func() { status <- post(plainClient(t, 1), a.url.String()+chatPath, strings.NewReader(aChat)) }()
	eventually(t, "the call to wait", func() bool { return a.metric(t, "requests_waiting") == 1 })
	a.now.Add(int64(time.Second))
	if got := <-status; got != http.StatusOK || bad.calls.Load() != 2 || a.counts(1).Admitted != 2 {
		t.Errorf("status %d, after %d calls of the failing backend; %+v", got, bad.calls.Load(), a.counts(1))
	}
}

func TestInspectingTheFirstEventLeavesAStreamUnchanged(t *testing.T) {
	a, one, two := newAccount(t, map[string]int64{"tokens": tokensAtFirst}), newDeployment(t, "One"), newDeployment(t, "Two")
	a.open(gate.Config{Backends: []gate.Backend{one.Backend, two.Backend}, Charges: tokensOf("tokens")})
	for _, text := range []string{textEvent + "event: error\n\n", "data: " + strings.Repeat("x", 9000) + "\n\n" + usageEvent, "data: 1"} {
		for _, d := range []*deployment{one, two} {
			d.fail(func(w http.ResponseWriter, _ *http.Request) { stream(w, text) })
		}
		if got := a.call(t, chatPath, aChat); got.body != text || a.metric(t, "retries_total") != 0 {
			t.Errorf("%.40q became %.40q, after %v retries", text, got.body, a.metric(t, "retries_total"))
		}
	}
}

// counted is an endless body that counts the bytes read from it.
type counted struct{ bytes *atomic.Int64 }

func (c counted) Read(p []byte) (int, error) {
	n := min(len(p), 16<<10)
	c.bytes.Add(int64(n))
	return n, nil
}

func TestUploadsWaitingForMemoryBlockNoOtherOnTheirHTTP2Connection(t *testing.T) {
	cfg := gate.Config{Backends: []gate.Backend{{}}, Charges: tokensOf("tokens")}
	u, _ := serveWith(t, cfg, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/waits" {
			<-r.Context().Done()
		}
		io.Copy(io.Discard, r.Body)
	}))
	client, unread := plainClient(t, 2), new(atomic.Int64)
	post(client, u.String(), nil) // open the single connection that the uploads share
	for range 16 {
		go post(client, u.String()+"/waits", counted{unread})
	}
	eventually(t, "more unread bytes than a usual connection holds", func() bool { return unread.Load() >= 2<<20 })
	if got := post(&http.Client{Transport: client.Transport, Timeout: generous}, u.String(), bytes.NewReader(make([]byte, 1<<20))); got != http.StatusOK {
		t.Errorf("the upload beside them got %d", got)
	}
}

func TestAClientThatHangsUpFreesItsSeatAndItsBackendWhileTheModelIsSilent(t *testing.T) {
	var all sync.WaitGroup // run the cases concurrently, since they mostly wait
	defer all.Wait()
	for _, major := range []int{1, 2} {
		for _, when := range []string{"before the head", "before the first event", "after an event", "in the queue"} {
			test := func(t *testing.T) {
				a, d := newAccount(t, map[string]int64{"tokens": tokensAtFirst, "dry": 0}), newDeployment(t, "One")
				var open atomic.Int64
				d.fail(func(w http.ResponseWriter, r *http.Request) {
					if text, ok := map[string]string{"before the first event": "", "after an event": textEvent}[when]; ok {
						stream(w, text)
					}
					open.Add(1)
					<-r.Context().Done()
					open.Add(-1)
				})
				cfg := gate.Config{Backends: []gate.Backend{d.Backend, d.Backend}, Charges: tokensOf("tokens"), ResponseTimeout: -1, Wait: time.Hour}
				if when == "in the queue" {
					cfg.Default = gate.Target{Budget: "dry", Class: "low"}
				}
				a.open(cfg)
				ctx, hangUp := context.WithCancel(t.Context())
				r, _ := http.NewRequestWithContext(ctx, http.MethodPost, a.url.String()+chatPath, strings.NewReader(aChat))
				began := make(chan struct{})
				go func() {
					defer close(began)
					if res, err := plainClient(t, major).Do(r); err == nil {
						// Read the event first: closing with unread bytes would send a TCP reset
						// instead of a FIN.
						io.ReadFull(res.Body, make([]byte, len(textEvent)))
					}
				}()
				if when == "after an event" {
					<-began
				}
				busy := func() float64 { return float64(open.Load()) + a.metric(t, "requests_waiting") }
				eventually(t, "the call", func() bool { return busy() == 1 })
				hangUp()
				// The timeout of eventually is too short for TCP keep-alive to detect the
				// disconnect, so the proxy must notice it directly.
				eventually(t, "its end", func() bool { return busy()+a.metric(t, "requests_in_flight")+a.metric(t, "kept_body_bytes") == 0 })
				if d.calls.Load() > 1 {
					t.Error("the call went to a second backend for nobody")
				}
			}
			all.Go(func() { t.Run(fmt.Sprint(major, " ", when), test) })
		}
	}
}
