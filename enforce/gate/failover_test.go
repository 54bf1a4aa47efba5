package gate_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

// scripted is a fake transport to the backends "one" and "two".
type scripted func(*http.Request) (status int, _ error)

func (s scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	status, err := s(r)
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody}, nil
}

// over returns a gate whose first request goes to backend "one". If own is set, each backend has
// its own budget.
func (a *account) over(t *testing.T, network scripted, own bool, charges []gate.Charge) *gate.Gate {
	cfg := gate.Config{Name: "edge", Default: gate.Target{Budget: "origin", Class: "low"}, Charges: charges}
	for _, name := range []string{"one", "two"} {
		b := gate.Backend{URL: &url.URL{Scheme: "http", Host: name}}
		if own {
			b.Budgets = &gate.BackendBudgets{Target: gate.Target{Budget: name, Class: "low"}}
		}
		cfg.Backends = append(cfg.Backends, b)
	}
	deps := a.deps()
	deps.Transport = network
	g, err := gate.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

func twoAccounts(t *testing.T) *account {
	return newAccount(t, map[string]int64{"one": 9, "two": 9, "tokens": tokensAtFirst})
}

func TestOnlyARepeatableCallIsResentAfterABackendMayHaveProcessedIt(t *testing.T) {
	const background = `{"model":"gpt-4o","background":true}`
	for _, tc := range []struct {
		path, body string
		safe       bool
	}{
		{chatPath, aChat, true}, {chatPath, `{}`, true}, {"/v1/messages", aChat, true}, {"/v1/responses", aChat, true}, {"/v1/embeddings", aChat, true},
		{"/v1/images/generations", aChat, true}, {"/v2/chat", aChat, true}, {"/v1beta/models/m:generateContent", `{}`, true},
		{"/v1/fine_tuning/jobs", aChat, false}, {"/v1/batches", aChat, false}, {"/v1/videos", aChat, false}, {"/v1/assistants", aChat, false},
		{"/v1/responses", background, false}, {"/v1/threads/t/messages", `{}`, false}, {"/v1beta/models/m:batchGenerateContent", `{}`, false},
	} {
		for name, first := range map[string]struct {
			status  int
			err     error
			refusal bool
		}{"429": {429, nil, true}, "no connection": {0, errNoConnection, true}, "500": {500, nil, false}, "no answer": {0, io.ErrUnexpectedEOF, false}} {
			for _, own := range []bool{false, true} {
				charges, repeated := tokensOf("tokens"), false
				if own { // the backends' budgets are then the only reason to read the body
					charges = nil
				}
				g := twoAccounts(t).over(t, func(r *http.Request) (int, error) {
					if repeated = r.URL.Host != "one"; repeated {
						return http.StatusOK, nil
					}
					return first.status, first.err
				}, own, charges)
				w := httptest.NewRecorder()
				g.ServeHTTP(w, httptest.NewRequest(http.MethodPost, tc.path, strings.NewReader(tc.body)))
				if want := tc.safe || first.refusal; repeated != want || (w.Code == http.StatusOK) != want {
					t.Errorf("%s %s after %s, own budgets %t: status %d, repeated %t", tc.path, tc.body, name, own, w.Code, repeated)
				}
			}
		}
	}
}

// A backend may refuse an upload while the transport still writes it.
func TestAnAbandonedUploadDoesNotAffectTheNextAttempt(t *testing.T) {
	a := twoAccounts(t)
	controller := adapttest.Adapt(a.more["two"].lim.Origin())
	var first *httptrace.ClientTrace
	var hooked bool
	g := a.over(t, func(r *http.Request) (int, error) {
		if r.URL.Host == "one" {
			first = httptrace.ContextClientTrace(r.Context())
			hooked = first.WroteRequest != nil
			return http.StatusTooManyRequests, nil
		}
		a.now.Add(int64(300 * time.Millisecond))
		if first != nil && first.WroteRequest != nil {
			if !hooked {
				t.Error("the trace was changed while the first attempt may read it")
			}
			first.WroteRequest(httptrace.WroteRequestInfo{Err: http.ErrBodyReadAfterClose})
		}
		return http.StatusOK, nil
	}, true, nil)
	for range 8 {
		sendOne(t.Context(), g, strings.NewReader(aChat))
	}
	if got := controller().Latency; !adapttest.Near(got, 300*time.Millisecond) {
		t.Errorf("the second backend's latency is %v", got)
	}
}

func TestAStreamedPromptCountsOnceAlthoughItGoesToASecondBackend(t *testing.T) {
	body := `{"url":"data:image/png;base64,` + strings.Repeat("A", 40_000) + `","text":"` + strings.Repeat("the ", 500) + `"}`
	paid := func(down string) int64 {
		a := twoAccounts(t)
		g := a.over(t, func(r *http.Request) (int, error) {
			if r.URL.Host == down {
				return 0, errNoConnection
			}
			io.Copy(io.Discard, r.Body)
			return http.StatusOK, nil
		}, true, tokensOf("tokens"))
		r := httptest.NewRequest(http.MethodPost, chatPath, io.MultiReader(strings.NewReader(body)))
		r.Header.Set("Content-Type", "text/plain")
		g.ServeHTTP(httptest.NewRecorder(), r)
		return tokensAtFirst - a.more["tokens"].tokensLeft()
	}
	if direct, moved := paid(""), paid("one"); direct != moved || direct < 500 {
		t.Errorf("it pays %d tokens, and %d after a failover", direct, moved)
	}
}
