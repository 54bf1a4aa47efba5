package gate_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const (
	accountKey = "sk-account-0123456789abcdef"
	asSearch   = "Authorization: Bearer key-of-search"
)

func twoTeams(t *testing.T) *teams.Keys {
	list, err := teams.Parse("search key-of-search\nsearch other-of-search\nsupport key-of-support\n")
	if err != nil {
		t.Fatal(err)
	}
	keys := new(teams.Keys)
	keys.Set(list)
	return keys
}

func withKey(u *url.URL) gate.Backend {
	return gate.Backend{URL: u, SetHeaders: &http.Header{"Authorization": {"Bearer " + accountKey}, "X-Forwarded-For": {""}}}
}

func TestABackendGetsItsOwnKeyAndNoneOfTheTeam(t *testing.T) {
	g := newFixture(t, 100, 100).gate(gate.Config{Teams: twoTeams(t), FreePreflights: true, Backends: []gate.Backend{withKey(serve(t, http.HandlerFunc(echo)))}})
	u := serve(t, g)
	a := send(t, "GET", u, "/v1/models?key=key-of-search&a=1", "X-Api-Key: key-of-search", "Openai-Organization: another", "Connection: Authorization")
	if e := a.echoed(t); e.Header.Get("Authorization") != "Bearer "+accountKey || e.URI != "/v1/models?a=1" ||
		strings.Contains(a.body, "key-of") || strings.Contains(a.body, "another") || e.Header["X-Forwarded-For"] != nil {
		t.Errorf("the backend got %s", a.body)
	}
	for _, header := range []string{"X-None: 1", "Authorization: Bearer " + accountKey} {
		a = send(t, "GET", u, "/v1/models", header)
		wantStatus(t, a, 401)
		if !strings.Contains(a.body, `"error":{"message":"this gateway`) || strings.Contains(a.body, accountKey) {
			t.Errorf("the refusal is %s", a.body)
		}
	}
	if got := metric(t, collector(g), "budget_gate_unauthorized_total"); got != 2 {
		t.Errorf("%v strangers were counted", got)
	}
	a = send(t, "OPTIONS", u, "/v1/models", "Origin: http://app.example", "Access-Control-Request-Method: POST")
	wantStatus(t, a, 200)
	if strings.Contains(a.body, accountKey) {
		t.Error("a preflight without a key has used that of the backend")
	}
	wantStatus(t, send(t, "TRACE", u, "/", asSearch), 405)
	wantStatus(t, send(t, "POST", u, "/", asSearch, "X-HTTP-Method-Override: trace"), 405)
}

func TestOnlyWhatABrowserSendsIsAFreePreflight(t *testing.T) {
	limit := keylimittest.Limit(1, policy.Source{From: policy.Tenant})
	deps := newFixture(t, 100, 100).deps()
	deps.Keys = &keylimittest.New(t, true, limit).Service
	g, err := gate.New(gate.Config{Teams: twoTeams(t), FreePreflights: true, Default: gate.Target{Budget: "origin", Class: "low"}, Backends: []gate.Backend{withKey(serve(t, http.HandlerFunc(echo)))}}, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	for _, c := range []struct {
		header, body string
		want         int
	}{
		{"X-None: 1", "", 200}, {"X-None: 1", `{"model":"m"}`, 401}, {"Upgrade: websocket", "", 401}, {"X-HTTP-Method-Override: GET", "", 401},
		{asSearch, "", 200}, {asSearch, "", 429}, // these requests are forwarded with the backend's key, so they are charged
	} {
		r, w := httptest.NewRequest("OPTIONS", "/v1/chat/completions", strings.NewReader(c.body)), httptest.NewRecorder()
		for _, line := range []string{"Origin: http://app.example", "Access-Control-Request-Method: POST", c.header} {
			name, value, _ := strings.Cut(line, ": ")
			r.Header.Set(name, value)
		}
		g.ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s %s: got %d, want %d", c.header, c.body, w.Code, c.want)
		}
	}
}

func TestHintsAndTrailersDoNotShowTheKey(t *testing.T) {
	backend := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Authorization")
		w.Header().Set("X-Seen", key)
		w.Header().Set("Link", "</a.css>")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("Trailer", "Grpc-Message")
		io.WriteString(w, "text")
		w.Header().Set("Grpc-Message", "wrong key "+key)
	}))
	u := serve(t, newFixture(t, 100, 100).gate(gate.Config{Backends: []gate.Backend{withKey(backend)}}))
	var hints string
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(_ int, h textproto.MIMEHeader) error {
		hints += fmt.Sprint(h)
		return nil
	}})
	r, _ := http.NewRequestWithContext(ctx, "GET", u.String(), nil)
	r.Close = true
	res, err := http2Client(t).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	io.Copy(io.Discard, res.Body)
	if got := res.Trailer.Get("Grpc-Message"); got != "wrong key Bearer (redacted)" {
		t.Errorf("the trailer is %q", got)
	}
	if !strings.Contains(hints, "a.css") || strings.Contains(hints, accountKey) {
		t.Errorf("the hints are %s", hints)
	}
}

func TestARetryDoesNotCarryTheKeyOfTheBackendBefore(t *testing.T) {
	first := &url.URL{Scheme: "http", Host: closedPort(t)}
	g := newFixture(t, 100, 100).gate(gate.Config{Backends: append([]gate.Backend{withKey(first)}, to(serve(t, http.HandlerFunc(echo)))...)})
	u := serve(t, g)
	for range 2 {
		a := send(t, "GET", u, "/", "Authorization: mine")
		if e := a.echoed(t); e.Header.Get("Authorization") != "mine" || e.Header["X-Forwarded-For"] == nil {
			t.Errorf("the second backend got %s", a.body)
		}
	}
	if metric(t, collector(g), "budget_gate_retries_total") == 0 {
		t.Error("nothing was retried")
	}
}

func TestErrorsAndRedirectsShowNeitherKeyNorAccount(t *testing.T) {
	var followed atomic.Bool
	elsewhere := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed.Store(true) }))
	backend := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var status int
		fmt.Sscanf(r.URL.Path, "/%d", &status)
		key, out := r.Header.Get("Authorization"), io.Writer(w)
		w.Header().Set("X-Seen", key)
		w.Header().Set("Location", elsewhere.String())
		w.Header().Set("Openai-Organization", "org-Shop0123456789")
		if r.Header.Get("Accept-Encoding") == "gzip" {
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			defer z.Close()
			out = z
		}
		w.WriteHeader(status)
		fmt.Fprintf(out, "you sent %s, which ends in %s, in organization org-Shop0123456789.", key, key[len(key)-4:])
	}))
	g := newFixture(t, 100, 100).gate(gate.Config{Backends: []gate.Backend{withKey(backend)}})
	for status, want := range map[int]string{307: "you sent", 400: "you sent Bearer (redacted), ", 401: "the gateway's own key", 429: "organization (redacted)."} {
		for _, coding := range []string{"identity", "br, gzip"} {
			r, w := httptest.NewRequest("GET", fmt.Sprint("/", status), nil), httptest.NewRecorder()
			r.Header.Set("Accept-Encoding", coding)
			g.ServeHTTP(w, r)
			if all := fmt.Sprint(w.Header(), w.Body); w.Code != status || !strings.Contains(all, want) || strings.Contains(all, accountKey) || strings.Contains(all, "Shop") {
				t.Errorf("%d, %s: got %d %s", status, coding, w.Code, all)
			}
		}
	}
	if followed.Load() {
		t.Error("the proxy has followed a redirect")
	}
}

func TestAClientCannotLeaveThePathOfABackend(t *testing.T) {
	backend := serve(t, http.HandlerFunc(echo))
	backend.Path = "/openai/"
	g := newFixture(t, 100, 100).gate(gate.Config{Backends: to(backend)})
	for path, want := range map[string]string{
		"/v1/a?b": "/openai/v1/a?b", "/a/../b": "/openai/a/../b", "//a": "/openai//a",
		"/..": "", "/a/../../b": "", "//../b": "", "/%2e%2E/b": "", "/..%2fb": "", "/..;/b": "", "/..%5cb": "", "/a%2fb/../../c": "", "/;a/../b": "",
	} {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequest("GET", "http://gateway"+path, nil))
		if a := (response{w.Result(), w.Body.String()}); want == "" && w.Code != 400 || want != "" && a.echoed(t).URI != want {
			t.Errorf("%s: got %d %s", path, w.Code, a.body)
		}
	}
}

func TestATeamSeesItsOwnLimitsAndNotTheAccounts(t *testing.T) {
	limit := keylimittest.Limit(3)
	limit.Per = []policy.Source{{From: policy.Tenant}}
	n, w := keylimittest.New(t, true, limit), newFixture(t, 100, 100)
	deps := w.deps()
	deps.Keys = &n.Service
	g, err := gate.New(gate.Config{Teams: twoTeams(t), Default: gate.Target{Budget: "origin", Class: "low"}, Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for _, name := range []string{"X-Ratelimit-Limit-Requests", "X-Ratelimit-Remaining-Tokens", "Anthropic-Ratelimit-Input-Tokens-Limit", "Ratelimit", "Openai-Project"} {
			w.Header().Set(name, "77777")
		}
	})))}, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	k := &keyed{Gate: g}
	a := k.do("/", asSearch)
	if all := fmt.Sprint(a.Header); strings.Contains(all, "77777") {
		t.Errorf("the account's figures pass: %s", all)
	}
	wantHeader(t, a, "X-Ratelimit-Limit-Requests", "3")
	wantHeader(t, a, "X-Ratelimit-Remaining-Requests", "2")
	wantHeader(t, a, "X-Ratelimit-Reset-Requests", "1m0s")
	a = k.do("/", "X-Api-Key: other-of-search", "Anthropic-Version: 2023-06-01")
	wantHeader(t, a, "Anthropic-Ratelimit-Requests-Remaining", "1")
	if _, err := time.Parse(time.RFC3339, a.Header.Get("Anthropic-Ratelimit-Requests-Reset")); err != nil {
		t.Error(err)
	}
	remaining := func(key string) (team string, left int) {
		var own struct {
			Team   string
			Limits []struct {
				Name      string
				Remaining int
			}
		}
		a := k.do("/subak/limits", key)
		if json.Unmarshal([]byte(a.body), &own) != nil || len(own.Limits) != 2 || own.Limits[0].Name != "per-key" || own.Limits[1].Name != "origin/low" {
			t.Fatalf("got %s", a.body)
		}
		return own.Team, own.Limits[0].Remaining
	}
	for key, want := range map[string]string{asSearch: "search 1", "Api-Key: key-of-support": "support 3"} {
		if team, left := remaining(key); fmt.Sprint(team, " ", left) != want {
			t.Errorf("got %s %d, want %s", team, left, want)
		}
	}
	wantStatus(t, k.do("/", asSearch), 200)
	a = k.do("/", asSearch)
	wantStatus(t, a, 429)
	wantHeader(t, a, "X-Ratelimit-Remaining-Requests", "0")
	if _, left := remaining(asSearch); left != 0 {
		t.Errorf("%d are left of a spent limit", left)
	}
	wantStatus(t, k.do("/subak/limits"), 401)
}
