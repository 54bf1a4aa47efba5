package gate_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/dryrun"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// requestOf takes "METHOD TARGET" and header lines, separated by "|". The pseudo-header From is the peer's
// address, and Body is the body.
func requestOf(text string) *http.Request {
	text, body, _ := strings.Cut(text, "|Body: ")
	lines := strings.Split(text, "|")
	method, target, _ := strings.Cut(lines[0], " ")
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for _, line := range lines[1:] {
		if name, value, _ := strings.Cut(line, ": "); name == "From" {
			r.RemoteAddr = value
		} else {
			r.Header.Add(name, value)
		}
	}
	return r
}

// expectJSON checks that the JSON form of a value, without its quotes, has each text. It must lack those
// that begin with "!".
func expectJSON(t *testing.T, name string, value any, texts ...string) {
	t.Helper()
	encoded, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.NewReplacer(`\"`, "", `"`, "").Replace(string(encoded))
	for _, text := range texts {
		if text, lacks := strings.CutPrefix(text, "!"); strings.Contains(got, text) == lacks {
			t.Errorf("%s: got %s\nwant %q in it: %t", name, got, text, !lacks)
		}
	}
}

func TestADryRunPredictsTheStatusOfARequestAndChargesNothing(t *testing.T) {
	limit := keylimittest.Limit(100)
	limit.Keys = map[string]policy.Allowed{"bad": {Blocked: true}}
	node, high := keylimittest.New(t, true, limit), gate.Target{Budget: "origin", Class: "high"}
	cfg := gate.Config{
		Name: "edge", OnUnknown: gate.UnknownDeny, FreePreflights: true, TrustedHops: 1, TrustedPeers: prefixes("192.0.2.0/24"), ClientHeader: "X-Client",
		Backends: to(mustURL("http://backend")), Check: gate.Check{Enabled: true}, Clearance: &clearance.Config{TTL: time.Hour, Challenge: true},
		Rules: []gate.Rule{
			{Match: matchspec.Match{Path: "/health"}, Allow: true},
			{Match: matchspec.Match{Path: "/pay"}, Target: gate.Target{Budget: "origin", Class: "low", Cost: 3}, Tenant: charging.TenantSource{Header: "X-Team"}, Egress: high},
			{Match: matchspec.Match{Path: "/plain"}, Target: high},
		},
	}
	for request, want := range map[string][]string{
		"GET /pay|X-Team: a": {
			"frontend:proxy", "client:{address:192.0.2.1,trusted_peer:true}", "{index:0,match:,applies:false,unmet:[{condition:path", "{index:1,match:,applies:true}",
			"{budget:origin,class:low,limit:,cost:3,tenant:a}", "{budget:origin,class:high,limit:,egress:true}", "name:per-key,applies:true", "!status", "!exempt",
		},
		"GET /pay":                               {"cost:3,tenant:}"},
		"GET /plain":                             {"charges:[{budget:origin,class:high,limit:,cost:1}]"},
		"GET /plain|X-Forwarded-For: 10.0.0.7":   {"client:{address:10.0.0.7,header:X-Forwarded-For"},
		"GET /plain|X-Client: 10.0.0.8":          {"client:{address:10.0.0.8,header:X-Client"},
		"GET /health":                            {"exempt:its rule has allow", "!charges", "!key_limits"},
		"GET /other":                             {"status:403", "default:true"},
		"GET /a/..;/pay":                         {"status:400", "!rules"},
		"CONNECT /pay":                           {"status:405", "!rules"},
		"GET /plain|X-Api-Key: bad":              {"status:429", "blocked in per-key"},
		"GET /plain|X-Api-Key: a|X-Api-Key: bad": {"status:400"},
		"GET /v1/check|X-Original-Uri: /pay":     {"frontend:check", "path:/pay", "cost:3"},
		"GET /v1/check|X-Original-Uri: /pay|X-Forwarded-Uri: /health":                 {"status:403", "!rules"},
		"GET /.well-known/subak/clear.js":                                             {"exempt:the node serves", "!rules"},
		"GET /v1/check/page":                                                          {"exempt:the node serves", "!rules"},
		"OPTIONS /other|Origin: https://a.example|Access-Control-Request-Method: PUT": {"exempt:it is a CORS preflight", "!status"},
	} {
		w := newFixture(t, 100, 100)
		deps := w.deps()
		deps.Keys, deps.Transport, deps.ClearanceKeys = &node.Service, scriptedBackend{}, new(clearance.CurrentKeys)
		g, err := gate.New(cfg, deps)
		if err != nil {
			t.Fatal(err)
		}
		got := g.Explain(requestOf(request), dryrun.Proxy)
		expectJSON(t, request, got, want...)
		if w.counts(0) != (enforce.Counts{}) || w.counts(1) != (enforce.Counts{}) || g.InFlight() != 0 {
			t.Errorf("%s: the dry run counts %+v and %+v", request, w.counts(0), w.counts(1))
		}
		actual := httptest.NewRecorder()
		g.ServeHTTP(actual, requestOf(request))
		if got.Exempt == "" && actual.Code != max(got.Status, http.StatusOK) {
			t.Errorf("%s: got %d after the prediction %d", request, actual.Code, got.Status)
		}
		g.Close()
	}
}

func TestADryRunForAProxyWithQuotasTakesNoPathForACheck(t *testing.T) {
	g := newFixture(t, 1, 1).gate(gate.Config{Check: gate.Check{Enabled: true}})
	expectJSON(t, "quota", g.Explain(requestOf("GET /v1/check|X-Original-Uri: /pay"), dryrun.Quota), "frontend:quota", "path:/v1/check", "default:true")
}

func TestADryRunOfAModelCallAuthenticatesItAndReadsItsModel(t *testing.T) {
	spend := keylimittest.Limit(money.Dollar, policy.Source{From: policy.Tenant})
	spend.Unit, spend.CostOf, spend.Match.Path = money.Unit, policy.Priced, "/v1/responses"
	deps := newFixture(t, 1000, 1000).deps()
	deps.Keys, deps.Spending = &keylimittest.New(t, true, spend).Service, spending.New(spending.Config{Node: "a", Random: func() uint64 { return 1 }})
	g, err := gate.New(gate.Config{
		Name: "gateway", Teams: twoTeams(t), Backends: to(mustURL("http://backend")), Default: gate.Target{Budget: "origin", Class: "low"},
		Charges: []gate.Charge{{Budget: "origin", Class: "high", Rule: cost.Rule{Cost: 100, Max: 1000, Measure: cost.Tokens}}},
	}, deps)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	const key, body = "|Authorization: Bearer key-of-search", `|Body: {"model":"lark"}`
	for request, want := range map[string][]string{
		"POST /v1/chat/completions" + key + body: {"team:search,model:lark", "{budget:origin,class:high,limit:,tenant:search}", "key_limits", "!status"},
		"POST /v1/responses" + key + body:        {"status:403", "!key_limits"}, // a limit in dollars needs prices
		"POST /v1/chat/completions" + body:       {"status:401", "!model"},
		"CONNECT /v1/chat/completions":           {"status:401"},
		"GET /subak/limits" + key:                {"exempt:the node serves"},
		"CONNECT /subak/limits" + key:            {"status:405", "!exempt"},
	} {
		expectJSON(t, request, g.Explain(requestOf(request), dryrun.Proxy), want...)
	}
}
