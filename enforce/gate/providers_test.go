package gate_test

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
)

const (
	openingEvents = ": wait\n\ndata: {\"type\":\"response.created\"}\n\ndata: {\"type\":\"message_start\"}\n\n"
	overloadEvent = "event: error\ndata: {\"error\":{\"type\":\"overloaded_error\"}}\n\n"
	noQuota       = `{"error":{"code":"insufficient_quota"}}`
)

// providers is a gateway to several provider accounts, which it reaches through a fake transport.
type providers struct {
	*account
	gate    *gate.Gate
	table   *route.Table // nil without steering
	logged  strings.Builder
	calls   map[string]int
	replies map[string]func() *http.Response // by account; the default is a success
}

func replyOf(status int, body string) func() *http.Response {
	return func() *http.Response {
		res := &http.Response{StatusCode: status, Header: http.Header{}, ContentLength: -1, Body: io.NopCloser(strings.NewReader(body))}
		if strings.HasSuffix(body, "\n\n") {
			res.Header.Set("Content-Type", "text/event-stream")
		}
		return res
	}
}

func zippedReply(status int, body string) func() *http.Response {
	var zipped strings.Builder
	z := gzip.NewWriter(&zipped)
	io.WriteString(z, body)
	z.Close()
	return func() *http.Response {
		res := replyOf(status, body)()
		res.Header.Set("Content-Encoding", "gzip")
		res.Body = io.NopCloser(strings.NewReader(zipped.String()))
		return res
	}
}

func brokenReply(body string) func() *http.Response {
	return func() *http.Response {
		res := replyOf(200, body)()
		res.Body = io.NopCloser(io.MultiReader(res.Body, iotest.ErrReader(io.ErrUnexpectedEOF)))
		return res
	}
}

func (p *providers) RoundTrip(r *http.Request) (*http.Response, error) {
	p.calls[r.URL.Host]++
	if r.Body != nil {
		io.Copy(io.Discard, r.Body)
	}
	res := replyOf(200, chatUsage)()
	if reply := p.replies[r.URL.Host]; reply != nil {
		res = reply()
	}
	res.Header.Set("X-From", r.URL.Host)
	return res, nil
}

func newProviders(t *testing.T, setup string, names ...string) *providers {
	p := &providers{calls: map[string]int{}, replies: map[string]func() *http.Response{}}
	p.account = newAccount(t, map[string]int64{"a": 40, "b": 40, "c": 40, "dry": 0, "tokens": tokensAtFirst})
	cfg := gate.Config{Name: "edge", Teams: twoTeams(t), Default: gate.Target{Budget: "origin", Class: "low"}, Charges: tokensOf("tokens")}
	var capacities []float64
	for _, name := range names {
		b := withKey(mustURL("http://" + name))
		switch setup {
		case "budgets":
			b.Budgets = &gate.BackendBudgets{Target: gate.Target{Budget: name, Class: "low"}}
		case "own keys":
			b.SetHeaders, cfg.Teams = nil, nil
		case "unmeasured":
			cfg.Charges = nil
		}
		cfg.Backends, capacities = append(cfg.Backends, b), append(capacities, 1000)
	}
	if setup == "steering" {
		p.table = route.NewTable(names, capacities)
		cfg.Steering = &proxy.Steering{Table: p.table}
	}
	deps := p.deps()
	deps.Transport, deps.Log = p, slog.New(slog.NewTextHandler(&p.logged, nil))
	var err error
	if p.gate, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.gate.Close)
	return p
}

func eachGatewaySetup(t *testing.T, name string, test func(t *testing.T, setup string)) {
	for _, setup := range []string{"weights", "budgets", "steering", "unmeasured"} {
		t.Run(name+" "+setup, func(t *testing.T) { test(t, setup) })
	}
}

// ask sends a POST, or a GET if body is empty.
func (p *providers) ask(team, path, body string) (w *httptest.ResponseRecorder) {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer key-of-"+team)
	if body == "" {
		r.Method = http.MethodGet
	}
	defer func() {
		if why := recover(); why != nil && why != any(http.ErrAbortHandler) {
			panic(why)
		}
	}()
	w = httptest.NewRecorder()
	p.gate.ServeHTTP(w, r)
	return w
}

func (p *providers) wantServed(times int, team, path, body string) {
	p.t.Helper()
	for range times {
		if w := p.ask(team, path, body); w.Code != 200 || w.Body.String() != chatUsage {
			p.t.Fatalf("%s gets %d %.200q", path, w.Code, w.Body)
		}
	}
}

// reportsFirst reports whether the first account is shown as failing. With steering, the alarm
// comes from the routing table.
func (p *providers) reportsFirst(words string) bool {
	if p.table != nil {
		return p.table.Health(0).Failing
	}
	return strings.Contains(faults(p.gate), words)
}

// turn returns the account that serves the nth turn of a conversation.
func (p *providers) turn(conversation, n int) string {
	body := fmt.Sprintf(`{"model":"m","messages":[{"role":"user","content":"%d"}%s]}`, conversation, strings.Repeat(`,{"content":"more"}`, n+1))
	return p.ask("search", chatPath, body).Header().Get("X-From")
}

func TestAConversationStaysAtOneHealthyBackendAtEveryNode(t *testing.T) {
	eachGatewaySetup(t, "", func(t *testing.T, setup string) {
		p, other := newProviders(t, setup, "a", "b", "c"), newProviders(t, setup, "c", "a", "b")
		for i := range 15 {
			if home := p.turn(i, 0); p.turn(i, 1) != home || other.turn(i, 2) != home {
				t.Fatalf("conversation %d leaves %s", i, home)
			}
		}
		if len(p.calls) != 3 {
			t.Errorf("the conversations went to %v", p.calls)
		}
		home := p.turn(0, 0)
		p.replies[home] = replyOf(503, "")
		second := p.turn(0, 0)
		for n := range 8 {
			if got := p.turn(0, n); got != second || got == home {
				t.Fatalf("while %s fails, it goes to %s and %s", home, second, got)
			}
		}
		clear(p.replies)
		p.now.Add(int64(time.Minute))
		if p.turn(0, 0) != home || p.turn(0, 1) != home {
			t.Error("it does not return")
		}
	})
}

func TestAConversationLeavesABackendWithoutCapacity(t *testing.T) {
	p := newProviders(t, "budgets", "a", "b")
	home := p.turn(0, 0)
	for n := 1; n < 45; n++ {
		if got := p.turn(0, 0); got == "" || (got == home) != (n < 40) {
			t.Fatalf("call %d goes to %q", n, got)
		}
	}
}

func TestNoCallFailsWhileOneProviderKeyWorks(t *testing.T) {
	for name, refusal := range map[string]func() *http.Response{
		"401": replyOf(401, "{}"), "402": replyOf(402, "{}"), "429": replyOf(429, noQuota),
		"400": zippedReply(400, `{"error":{"message":"Your credit balance is too low to access the Anthropic API."}}`),
		"403": replyOf(403, `{"error":{"details":[{"reason":"CONSUMER_SUSPENDED"}]}}`),
	} {
		eachGatewaySetup(t, name, func(t *testing.T, setup string) {
			for path, body := range map[string]string{"/v1/models": "", "/v1/messages/count_tokens": aChat, "/v1/files": "{}", chatPath: aChat} {
				p := newProviders(t, setup, "a", "b", "c")
				p.replies["a"], p.replies["b"] = refusal, refusal
				p.wantServed(12, "search", path, body)
				if path != chatPath {
					continue
				}
				if p.calls["a"] != 1 || strings.Count(faults(p.gate), "its key") != 2 {
					t.Errorf("calls: %v; alarms: %s", p.calls, faults(p.gate))
				}
				clear(p.replies)
				p.now.Add(int64(2 * time.Second))
				p.wantServed(6, "search", path, body)
				if faults(p.gate) != "" {
					t.Errorf("the alarm stays: %s", faults(p.gate))
				}
			}
		})
	}
}

func TestTheAlarmForAnOnlyKeyLastsUntilAPaidCallSucceeds(t *testing.T) {
	for _, refusal := range []func() *http.Response{replyOf(401, "{}"), replyOf(200, openingEvents+"data: "+noQuota+"\n\n")} {
		p := newProviders(t, "weights", "a")
		p.replies["a"] = func() *http.Response { // a call that began before the refusal ends after it
			p.replies["a"] = refusal
			p.ask("search", chatPath, aChat)
			return replyOf(200, chatUsage)()
		}
		p.wantServed(1, "search", chatPath, aChat)
		p.replies["a"] = replyOf(400, "{}")
		p.ask("search", chatPath, aChat)
		clear(p.replies)
		p.wantServed(1, "search", "/v1/models", "")
		if log := p.logged.String(); !strings.Contains(faults(p.gate), "still gets requests") || strings.Count(log, "refuses its key") != 1 || strings.Contains(log, "again") {
			t.Errorf("alarms: %s; log:\n%s", faults(p.gate), log)
		}
		p.replies["a"] = replyOf(200, textEvent+usageEvent)
		p.ask("search", chatPath, aChat)
		if faults(p.gate) != "" || !strings.Contains(p.logged.String(), "accepts its key again") {
			t.Errorf("alarms: %s; log:\n%s", faults(p.gate), &p.logged)
		}
	}
}

func TestARefusedKeyBesideAFullBackendAsksForARetry(t *testing.T) {
	p := newProviders(t, "budgets", "a", "dry")
	p.replies["a"] = replyOf(401, "{}")
	if w := p.ask("search", chatPath, aChat); w.Code != 429 || w.Header().Get("Retry-After") == "" {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestACallersOwnErrorsEjectNoBackend(t *testing.T) {
	for i, tc := range []struct {
		setup, path string
		reply       func() *http.Response
	}{
		{"weights", chatPath, replyOf(400, `{"error":{"message":"Your credit balance is too low: Extra inputs are not permitted"}}`)},
		{"budgets", chatPath, replyOf(401, `{"error":{"code":"missing_scope"}}`)},
		{"weights", chatPath, replyOf(403, "{}")},
		{"weights", "/v1/organizations/users", replyOf(401, "{}")},
		{"weights", chatPath + "?access_token=mine", replyOf(401, "{}")},
		{"weights", chatPath, replyOf(200, `data: {"error":{"code":"context_length_exceeded"}}`+"\n\n")},
		{"own keys", chatPath, replyOf(401, "{}")},
		{"own keys", chatPath, replyOf(429, noQuota)},
	} {
		p := newProviders(t, tc.setup, "a", "b")
		p.replies["a"] = tc.reply
		for range 20 {
			p.ask("search", tc.path, aChat)
		}
		if p.calls["a"] != 10 || faults(p.gate) != "" {
			t.Errorf("case %d: calls: %v; alarms: %s", i, p.calls, faults(p.gate))
		}
	}
	eachGatewaySetup(t, "a refusal of one team", func(t *testing.T, setup string) {
		p := newProviders(t, setup, "a", "b")
		p.replies["a"] = replyOf(401, "{}")
		p.wantServed(6, "search", chatPath, aChat)
		clear(p.replies)
		p.wantServed(2, "support", chatPath, aChat)
		if p.calls["a"] < 2 || faults(p.gate) != "" {
			t.Errorf("calls: %v; alarms: %s", p.calls, faults(p.gate))
		}
	})
}

func TestAStreamFailsOverUntilItsFirstOutput(t *testing.T) {
	const good = openingEvents + textEvent + usageEvent
	large := `data: {"type":"response.created","response":{"instructions":"` + strings.Repeat("x", 200<<10) + "\"}}\n\n"
	for name, failure := range map[string]func() *http.Response{
		"error": replyOf(200, openingEvents+overloadEvent), "gzip": zippedReply(200, openingEvents+overloadEvent), "large": replyOf(200, large+overloadEvent),
		"end": replyOf(200, openingEvents), "broken": brokenReply(openingEvents), "no credit": replyOf(200, openingEvents+"data: "+noQuota+"\n\n"),
	} {
		eachGatewaySetup(t, name, func(t *testing.T, setup string) {
			p := newProviders(t, setup, "a", "b")
			p.replies["a"], p.replies["b"] = failure, replyOf(200, good)
			for range 14 {
				if w := p.ask("search", chatPath, aChat); w.Body.String() != good {
					t.Fatalf("the client gets %.200q", w.Body)
				}
			}
			if kept := metric(t, collector(p.gate), "budget_gate_kept_body_bytes"); kept != 0 || !p.reportsFirst("is avoided") {
				t.Errorf("%v bytes are kept; alarms: %s", kept, faults(p.gate))
			}
		})
	}
}

func TestALaterErrorInAStreamCountsAgainstTheBackend(t *testing.T) {
	for name, failure := range map[string]func() *http.Response{
		"error": replyOf(200, textEvent+overloadEvent), "broken": brokenReply(textEvent),
		"too much to withhold": replyOf(200, ": "+strings.Repeat("x", 1<<20)+"\n\n"+overloadEvent),
	} {
		eachGatewaySetup(t, name, func(t *testing.T, setup string) {
			p := newProviders(t, setup, "a", "b")
			p.replies["a"] = failure
			for range 20 {
				p.ask("search", chatPath, aChat)
			}
			if p.calls["a"] != 5 || p.calls["b"] != 15 || !p.reportsFirst("streams keep failing") || strings.Contains(p.logged.String(), "answers again") {
				t.Errorf("calls: %v; alarms: %s; log:\n%s", p.calls, faults(p.gate), &p.logged)
			}
		})
	}
}

func TestAStreamWithoutEventsIsNeitherDelayedNorRepeated(t *testing.T) {
	for _, text := range []string{"Hello", "done", `{"response":"Hello"}` + "\n"} {
		synctest.Test(t, func(t *testing.T) {
			p := newProviders(t, "unmeasured", "a", "b")
			body, model := io.Pipe()
			p.replies["a"] = func() *http.Response {
				res := replyOf(200, openingEvents)()
				res.Body = body
				return res
			}
			r, w := httptest.NewRequest(http.MethodPost, chatPath, strings.NewReader(aChat)), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer key-of-search")
			go p.gate.ServeHTTP(w, r)
			io.WriteString(model, text)
			synctest.Wait()
			if w.Body.String() != text {
				t.Errorf("the client has %q of %q", w.Body, text)
			}
			model.Close()
			synctest.Wait()
			if p.calls["b"] > 0 {
				t.Errorf("the call that answered %q was repeated", text)
			}
		})
	}
}

type departedClient struct{ http.ResponseWriter }

func (departedClient) FlushError() error { return io.ErrClosedPipe }

func TestWithheldUsageIsChargedIfTheClientLeaves(t *testing.T) {
	p := newProviders(t, "weights", "a", "b")
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	p.replies["a"] = func() *http.Response {
		leave()
		return brokenReply(`data: {"type":"message_start","message":{"usage":{"input_tokens":5000,"output_tokens":1}}}` + "\n\n")()
	}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/messages", strings.NewReader(aChat))
	r.Header.Set("Authorization", "Bearer key-of-search")
	defer func() {
		if why, paid := recover(), tokensAtFirst-p.more["tokens"].tokensLeft(); paid < 5000 || p.calls["b"] > 0 {
			t.Errorf("the call ends with %v after %v, and pays %d tokens", why, p.calls, paid)
		}
	}()
	p.gate.ServeHTTP(departedClient{httptest.NewRecorder()}, r)
}

func TestAStreamStartsWhileTheModelStillReasons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProviders(t, "unmeasured", "a", "b")
		body, model := io.Pipe()
		p.replies["a"] = func() *http.Response {
			res := replyOf(200, openingEvents)()
			res.Body = body
			return res
		}
		r, w := httptest.NewRequest(http.MethodPost, chatPath, strings.NewReader(aChat)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer key-of-search")
		go p.gate.ServeHTTP(w, r)
		io.WriteString(model, openingEvents)
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if w.Body.String() != openingEvents {
			t.Errorf("after 20 s the client has %q", w.Body)
		}
		io.WriteString(model, textEvent)
		model.Close()
		synctest.Wait()
		if w.Body.String() != openingEvents+textEvent {
			t.Errorf("in the end the client has %q", w.Body)
		}
	})
}
