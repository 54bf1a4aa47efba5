package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func describeRules(g *gate.Gate) (all []string) {
	rules := g.Rules()
	for i, counter := range rules.Counters {
		all = append(all, fmt.Sprint(counter.Recent(1), rules.Describe(i)))
	}
	return all
}

func TestEachRuleCountsARequestOnceAndIsDescribedWithoutSecrets(t *testing.T) {
	w, high := newFixture(t, 100, 100), gate.Target{Budget: "origin", Class: "high"}
	g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(echo))), Rules: []gate.Rule{
		{Match: matchspec.Match{Methods: []string{"PUT"}, Headers: map[string]string{"X-Token": "secret"}, Cookies: map[string]string{"id": "*"}}, Target: high},
		{Match: matchspec.Match{Path: "/a"}, Target: high},
		{Match: matchspec.Match{Path: "/c", Model: "lark"}, Target: high},
	}})
	for _, uri := range []string{"/a", "/a?_method=PUT", "/b"} {
		g.ServeHTTP(httptest.NewRecorder(), requestOf("GET "+uri))
	}
	got := describeRules(g)
	want := []string{"2 {rules[1] path /a high}", "0 {rules[2] path /c, model lark high}", "1 {default requests that match no rule low}"}
	if !slices.Equal(got[1:], want) || strings.Contains(got[0], "secret") || !strings.Contains(got[0], "*") {
		t.Errorf("got %q, want %q after the first", got, want)
	}
	if got := metric(t, collector(g), "budget_gate_unknown_total"); got != 1 {
		t.Errorf("%v requests are unknown", got)
	}
	if got := describeRules(w.gate(gate.Config{Check: gate.Check{Enabled: true}})); !slices.Equal(got, []string{"0 { all requests }"}) {
		t.Errorf("without rules: got %q", got)
	}
}

func TestBesideKeyLimitsARequestIsUnknownOnlyIfThereAreRules(t *testing.T) {
	for want, rules := range [][]gate.Rule{nil, {{Match: matchspec.Match{Path: "/health"}, Allow: true}}} {
		k := newKeyed(t, gate.Config{Rules: rules}, keylimittest.Limit(5))
		k.do("/v1/check")
		if got := metric(t, collector(k.Gate), "budget_gate_unknown_total"); got != float64(want) {
			t.Errorf("got %v, want %d", got, want)
		}
	}
}

func TestTheAdviceOnAnIgnoredProxyNamesTheProgramThatMustTrustIt(t *testing.T) {
	const hop = "|X-Forwarded-For: 10.0.0.1"
	for name, c := range map[string]struct {
		hops          int
		request, want string
	}{
		"nginx":              {1, "GET /v1/check|X-Original-Uri: /", "to nginx"},
		"Caddy":              {1, "GET /v1/check|X-Forwarded-Uri: /", "Caddy"},
		"Traefik":            {1, "GET /v1/check|X-Forwarded-Uri: /|X-Forwarded-Server: a", "Traefik"},
		"a proxied request":  {1, "GET /|X-Original-Uri: /", "list them in trusted_peers"},
		"an untrusted check": {0, "GET /v1/check|X-Original-Uri: /|From: 10.0.0.1:1", "list them in trusted_peers"},
		"a Lua module":       {0, "", "in HAProxy"},
	} {
		k := newKeyed(t, gate.Config{TrustedHops: c.hops}, keylimittest.Limit(1, policy.Source{From: policy.Client}))
		for i := range 3 {
			named := fmt.Sprint("CF-Connecting-IP: 192.0.2.", i)
			if c.request == "" {
				k.ServeAsk(httptest.NewRecorder(), requestOf("POST /?proxy=haproxy|Content-Type: application/octet-stream|Body: 10.0.0.1\nGET\n/\na\n"+named), gate.OwnProxy, false)
			} else {
				k.ServeHTTP(httptest.NewRecorder(), requestOf(c.request+hop+"|"+named))
			}
		}
		if got := untrustedProxy(k); !strings.Contains(strings.ToLower(got), strings.ToLower(c.want)) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAClientHeaderNeedsTrustedPeers(t *testing.T) {
	cfg := gate.Config{Name: "edge", Check: gate.Check{Enabled: true}, OnUnknown: gate.UnknownAllow, ClientHeader: "X-Client"}
	without := cfg.Validate()
	cfg.TrustedPeers = prefixes("10.0.0.0/8")
	if with := cfg.Validate(); without == nil || with != nil {
		t.Errorf("got %v, and %v with trusted peers", without, with)
	}
}

// To decide on a challenge, the gate also matches the request as if it had a clearance.
func TestARuleDoesNotCountTheRequestsThatWouldMatchItWithAClearance(t *testing.T) {
	for _, cleared := range []bool{false, true} {
		rules := []gate.Rule{{Match: matchspec.Match{Cleared: &cleared}, Target: gate.Target{Budget: "origin", Class: "high"}}}
		e := newWebEdge(newFixture(t, 0, 0), gate.Config{Rules: rules})
		e.gate.ServeHTTP(httptest.NewRecorder(), requestOf("GET /|"+navigation))
		if got := describeRules(e.gate); strings.HasPrefix(got[0], "0") != cleared || strings.HasPrefix(got[1], "0") == cleared {
			t.Errorf("got %q", got)
		}
	}
}

func TestOnlyATeamIsServedItsLimitsByTheGateway(t *testing.T) {
	g := newFixture(t, 0, 0).gate(gate.Config{Backends: to(mustURL("http://backend"))})
	w := httptest.NewRecorder()
	g.ServeHTTP(w, requestOf("GET /subak/limits"))
	if w.Code != http.StatusTooManyRequests {
		t.Errorf("got %d %s, want the refusal that any other path gets", w.Code, w.Body)
	}
}
