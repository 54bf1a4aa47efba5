package gate_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// keyed is a gate with key limits, in front of a backend that reports the cost given in the
// request.
type keyed struct {
	*fixture
	*keylimittest.Node
	*gate.Gate
	log *accesslog.Log // off until a test prepares it
}

func newKeyed(t *testing.T, cfg gate.Config, limits ...policy.Limit) *keyed {
	return newKeyedAt(t, keylimittest.New(t, true, limits...), cfg)
}

func newKeyedAt(t *testing.T, n *keylimittest.Node, cfg gate.Config) *keyed {
	k := &keyed{fixture: newFixture(t, 2, 100_000), Node: n, log: accesslog.New(accesslog.Config{})}
	t.Cleanup(k.log.Close)
	deps := k.deps()
	deps.Access = k.log
	deps.Keys = &n.Service
	cfg.Name = "edge"
	cfg.Default = gate.Target{Budget: "origin", Class: "low"}
	cfg.Check = gate.Check{Enabled: true, AdmittedFields: true}
	if cfg.Backends == nil {
		cfg.Backends = to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Cost", r.Header.Get("X-Cost")) })))
	}
	var err error
	if k.Gate, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Gate.Close)
	return k
}

// do takes "[METHOD ]TARGET" and header lines. The pseudo-header From is the peer's address.
func (k *keyed) do(target string, header ...string) response {
	method := http.MethodGet
	if m, rest, ok := strings.Cut(target, " "); ok {
		method, target = m, rest
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r, w := httptest.NewRequestWithContext(ctx, method, target, nil), httptest.NewRecorder()
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
		if name == "From" {
			r.RemoteAddr = value
		}
	}
	k.ServeHTTP(w, r)
	return response{w.Result(), w.Body.String()}
}

func TestResponsesReportTheKeysOwnQuota(t *testing.T) {
	for _, path := range []string{"/", "/v1/check"} {
		k := newKeyed(t, gate.Config{}, keylimittest.Limit(2))
		a := k.do(path, "X-Api-Key: a")
		wantHeader(t, a, "RateLimit-Policy", `"per-key";q=2;w=60`)
		wantHeader(t, a, "RateLimit", `"per-key";r=1;t=60`)
		k.Advance(20 * time.Second)
		wantHeader(t, k.do(path, "X-Api-Key: a"), "RateLimit", `"per-key";r=0;t=40`)
		a = k.do(path, "X-Api-Key: a")
		wantStatus(t, a, 429)
		wantHeader(t, a, "Retry-After", "40")
		const want = `"detail":"this client is over its limit of 2/min in key limit \"per-key\"; try again in 40s","violated-policies":["per-key"],` +
			`"key_limit":"per-key","cause":"key-limit","limit":"2/min","retry_after":40}`
		if path == "/" && !strings.Contains(a.body, want) {
			t.Errorf("body %s", a.body)
		}
		wantStatus(t, k.do(path, "X-Api-Key: b"), 200)
		k.Advance(40 * time.Second)
		wantStatus(t, k.do(path, "X-Api-Key: a"), 200)
		if k.Count(keylimit.Admitted) != 4 || k.Count(keylimit.Refused) != 1 || k.LastRefused() != "a" {
			t.Errorf("counted %d admitted and %d refused", k.Count(keylimit.Admitted), k.Count(keylimit.Refused))
		}
	}
}

func TestAMonthlyLimitIsReportedWithItsLengthAndEnd(t *testing.T) {
	l := keylimittest.Limit(10)
	l.Default.Amounts = append(l.Default.Amounts, policy.Amount{Units: 1, Calendar: calendar.Month})
	k := newKeyed(t, gate.Config{}, l)
	k.do("/")
	a := k.do("/")
	wantHeader(t, a, "RateLimit-Policy", fmt.Sprintf(`"per-key/month";q=1;w=%d`, 28*86400))
	if !strings.Contains(a.body, `1/month in key limit \"per-key\"; it renews in 10d"`) {
		t.Errorf("body %s", a.body)
	}
}

func TestARequestPaysItsKeysAndBudgetsAllOrNothing(t *testing.T) {
	byClient := keylimittest.Limit(5, policy.Source{From: policy.Client})
	byClient.Name = "per-client"
	k := newKeyed(t, gate.Config{Rules: []gate.Rule{{Match: matchspec.Match{Path: "/dear"}, Target: gate.Target{Budget: "origin", Class: "high", Cost: 2}}}},
		byClient, keylimittest.Limit(3))
	wantHeader(t, k.do("/dear"), "RateLimit-Policy", `"origin/high";q=2;w=1`) // the budget is the tighter limit
	for range 10 {
		wantStatus(t, k.do("/dear"), 429)
	}
	wantHeader(t, k.do("/"), "RateLimit", `"per-key";r=1;t=60`)
	k.do("/")
	for range 10 {
		wantStatus(t, k.do("/"), 429)
	}
	wantHeader(t, k.do("/", "X-Api-Key: other"), "RateLimit", `"per-client";r=1;t=60`)
	if n := k.counts(1); n.Offered != 3 || n.Refused != 0 {
		t.Errorf("the budget has seen %+v, want only the 3 that their keys admitted", n)
	}
}

func TestOnlyRulesThatAllowAndFreePreflightsAreExemptFromKeyLimits(t *testing.T) {
	l := keylimittest.Limit(1)
	l.Default = policy.Allowed{Blocked: true}
	k := newKeyed(t, gate.Config{OnUnknown: gate.UnknownAllow, FreePreflights: true, Rules: []gate.Rule{{Match: matchspec.Match{Path: "/health"}, Allow: true}}}, l)
	wantStatus(t, k.do("/health"), 200)
	wantStatus(t, k.do("OPTIONS /", "Origin: x", "Access-Control-Request-Method: GET"), 200)
	for _, target := range []string{"/", "/HEALTH", "/health/", "/health/../x", "OPTIONS /"} {
		a := k.do(target)
		wantStatus(t, a, 429)
		wantHeader(t, a, "RateLimit-Policy", `"per-key";q=0;w=1`)
		wantHeader(t, a, "RateLimit", "")
		wantHeader(t, a, "Retry-After", "")
	}
}

func TestNoSpellingOfARequestEscapesItsKeyLimit(t *testing.T) {
	l := keylimittest.Limit(1, policy.Source{From: policy.Client})
	l.Match = policy.Match{Methods: []string{"POST"}, Path: "/login", Headers: map[string]string{"X-App": "web"}}
	k := newKeyed(t, gate.Config{TrustedPeers: prefixes("10.0.0.0/8")}, l)
	wantStatus(t, k.do("POST /login", "X-App: web"), 200)
	for _, path := range strings.Fields("/login /LOGIN /login/ //login /%6cogin /login;x /login.json /x/../login /x%2F..%2flogin /index.php/login /login?x") {
		if a := k.do("POST "+path, "X-App: web", "X-App: other"); a.StatusCode == 200 {
			t.Errorf("%s passes", path)
		}
	}
	wantStatus(t, k.do("post /login", "X-App: web"), 429)
	wantStatus(t, k.do("GET /login", "X-App: web"), 200)
	wantStatus(t, k.do("POST /logins", "X-App: web"), 200)
	wantStatus(t, k.do("POST /login"), 200)
}

// In each case the first request uses up a key's limit. The second request has the same key (429),
// a different key (200), or an invalid key (400).
func TestEverySpellingOfAKeyHasItsMeaning(t *testing.T) {
	long := strings.Repeat("k", 60_000)
	of := func(from policy.From, name string) []policy.Source { return []policy.Source{{From: from, Name: name}} }
	header, query, cookie := of(policy.Header, "x-api-key"), of(policy.Query, "api_key"), of(policy.Cookie, "sid")
	client, bearer, two := of(policy.Client, ""), of(policy.Header, "Authorization"), append(of(policy.Header, "A"), of(policy.Header, "B")...)
	for _, c := range []struct {
		per           []policy.Source
		first, second string // the target, then headers, with | between them
		want          int
	}{
		{header, "/", "/", 429},
		{header, "/", "/|X-Api-Key: ", 429},
		{header, "/", "/|X-Api-Key: a|Connection: X-Api-Key", 429},
		{header, "/|X-Api-Key: a", "/|X-Api-Key: a|X-Api-Key: a", 429},
		{header, "/|X-Api-Key: a", "/|X-Api-Key: a\u00a0", 429},
		{header, "/|X-Api-Key: a", "/|X-Api-Key: A", 200},
		{header, "/|X-Api-Key: a", "/|X-Api-Key: b|X-Api-Key: a", 400},
		{header, "/|X-Api-Key: a", "/|X-Api-Key: b|X_Api_Key: a", 400},
		{header, "/|X-Api-Key: " + long, "/|X-Api-Key: " + long, 429},
		{header, "/|X-Api-Key: " + long + "a", "/|X-Api-Key: " + long + "b", 200},
		{bearer, "/|Authorization: Bearer a", "/|Authorization: bEARER \t a more", 429},
		{bearer, "/|Authorization: Bearer a", "/|Authorization: Bearer b", 200},
		{query, "/", "/?api_key", 429},
		{query, "/?api_key=a+b", "/?x=1&%61pi_key=%61%20b", 429},
		{query, "/?api_key=a+b", "/?api_key=a%2Bb", 429},
		{query, "/?api_key=a", "/?api_key=b&my_api_key=a&x=api_key", 200},
		{query, "/?api_key=a", "/?api_key=b&api_key=a", 400},
		{query, "/?api_key=a", "/?api_key=b&API.KEY=a", 400},
		{query, "/?api_key=a", "/?api_key=b&api_key[]=a", 400},
		{query, "/?api_key=a", "/?api_key=b&x=1;api_key=a", 400},
		{query, "/?api_key=a", "/?api_key=a;b", 400},
		{query, "/?api_key=a", "/?api_key=a%zz", 400},
		{query, "/", "/?" + strings.Repeat("x&", 1000) + "api_key=b", 400},
		{cookie, "/|Cookie: sid=a", `/|Cookie: x=1|Cookie: y=2;  sid = "%61"`, 429},
		{cookie, "/|Cookie: sid=a", `/|Cookie: xsid=a; x={"a": 1, "sid": 2}; sid=b`, 200},
		{cookie, "/|Cookie: sid=a", "/|Cookie: sid=b; sid=a", 400},
		{cookie, "/|Cookie: sid=a", "/|Cookie: sid=b; %73id=a", 400},
		{cookie, "/|Cookie: sid=a", "/|Cookie: sid=b; x=1, sid=a", 400},
		{cookie, "/|Cookie: sid=a", `/|Cookie: sid="\141"`, 400},
		{client, "/|From: 192.0.2.9:1", "/|From: [::ffff:192.0.2.9]:2|X-Forwarded-For: 10.0.0.1", 429},
		{client, "/|From: [2001:db8::1]:1", "/|From: [2001:db8::ffff:2%eth0]:1", 429},
		{client, "/|From: [2001:db8::1]:1", "/|From: [2001:db8:0:1::1]:1", 200},
		{of(policy.Path, ""), "/a/b", "//A%2f%62;x/?y", 429},
		{of(policy.Path, ""), "/a/b", "/a/c", 200},
		{of(policy.Tenant, ""), "/|X-Team: a", "/|X-Team: a", 429},
		{of(policy.Tenant, ""), "/|X-Team: a", "/|X-Team: b", 200},
		{of(policy.Tenant, ""), "/|X-Team: a", "/|X-Team: a|X-Team: b", 400},
		{two, "/|A: a,b|B: c", "/|A: a|B: b,c", 200},
		{two, "/|A: a,b|B: c", "/|A: a%2Cb|B: c", 200},
		{two, "/|A: a", "/|B: a", 200},
		{two, "/|A: a,b|B: c", "/|A: a,b|B: c", 429},
	} {
		l := keylimittest.Limit(1, c.per...)
		k := newKeyed(t, gate.Config{Tenant: charging.TenantSource{Header: "X-Team"}}, l)
		first, second := strings.Split(c.first, "|"), strings.Split(c.second, "|")
		wantStatus(t, k.do(first[0], first[1:]...), 200)
		a := k.do(second[0], second[1:]...)
		if a.StatusCode != c.want {
			t.Errorf("%v: %.60q after %.60q: status %d, want %d: %s", c.per, c.second, c.first, a.StatusCode, c.want, a.body)
		} else if c.want == 429 { // the key as written in the request must also identify it in operator commands
			if again, err := l.Canonical(k.LastRefused()); err != nil || again != k.LastRefused() {
				t.Errorf("the key %.60q is spelled %.60q: %v", k.LastRefused(), again, err)
			}
		}
	}
}

func TestOnlyAKnownPlanFromATrustedPeerReplacesTheLimit(t *testing.T) {
	l := keylimittest.Limit(1)
	l.PlanBy, l.Plans = policy.Source{From: policy.Header, Name: "X-Plan"}, map[string]policy.Allowed{"pro": keylimittest.PerMinute(2), "staff": {}}
	k := newKeyed(t, gate.Config{TrustedPeers: prefixes("192.0.2.0/24")}, l)
	wantStatus(t, k.do("/"), 200)
	wantStatus(t, k.do("/", "X-Plan: invented"), 429)
	wantStatus(t, k.do("/", "X-Plan: staff", "From: 10.0.0.1:1"), 429)
	wantStatus(t, k.do("/", "X-Plan: pro", "X-Plan: staff"), 400)
	wantHeader(t, k.do("/", "X-Plan: pro"), "RateLimit", `"per-key";r=0;t=60`) // changing the plan does not reset the key's count
	wantStatus(t, k.do("/", "X-Plan: staff"), 200)
}

func TestAKeyLimitInShadowModeRefusesNothingAndCounts(t *testing.T) {
	l := keylimittest.Limit(1)
	l.Shadow, l.Keys = true, map[string]policy.Allowed{"bad": {Blocked: true}}
	k := newKeyed(t, gate.Config{OnUnknown: gate.UnknownAllow}, l)
	for _, header := range [][]string{nil, nil, {"X-Api-Key: bad"}, {"X-Api-Key: a", "X-Api-Key: b"}} {
		a := k.do("/", header...)
		wantStatus(t, a, 200)
		wantHeader(t, a, "RateLimit", "")
	}
	if k.Count(keylimit.Admitted) != 1 || k.Count(keylimit.Shadowed) != 3 {
		t.Errorf("counted %d admitted and %d shadowed", k.Count(keylimit.Admitted), k.Count(keylimit.Shadowed))
	}
}

func TestAStrictKeyLimitWithoutAMajoritySaysSo(t *testing.T) {
	l := keylimittest.Limit(5)
	l.Strict = true
	k := newKeyedAt(t, keylimittest.New(t, false, l), gate.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	w := httptest.NewRecorder()
	k.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	if w.Code != 429 || w.Header().Get("Retry-After") != "1" || !strings.Contains(w.Body.String(), "no answer from a majority") || k.Count(keylimit.NoMajority) != 1 {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
}

func TestAKeyPaysWhatTheBudgetIsChargedInTheEnd(t *testing.T) {
	start := func(typical int64) *keyed {
		l := keylimittest.Limit(100)
		l.CostOf, l.Unit = "origin", "tokens"
		rule := cost.Rule{Cost: typical, Max: 10_000, Measure: cost.Header, Fields: []string{"X-Cost"}, Estimate: cost.ByRecent}
		return newKeyed(t, gate.Config{Charges: []gate.Charge{{Budget: "origin", Class: "low", Rule: rule}}}, l)
	}
	k := start(10)
	k.do("/", "X-Cost: 30")
	a := k.do("/", "X-Cost: 5")
	wantHeader(t, a, "RateLimit-Policy", `"per-key";q=100;qu="tokens";w=60`)
	wantHeader(t, a, "RateLimit", `"per-key";r=65;t=60`)
	wantStatus(t, k.do("/", "X-Cost: 160"), 200) // 95 of these units overdraw the limit
	k.Advance(time.Minute)
	wantStatus(t, k.do("/", "X-Cost: 1"), 429)
	k.Advance(time.Minute)
	wantStatus(t, k.do("/", "X-Cost: 1"), 200)

	k = start(1000) // every estimate exceeds the entire limit, and must leave no debt
	for range 3 {
		wantHeader(t, k.do("/", "X-Cost: 7"), "RateLimit", `"per-key";r=93;t=60`)
		k.Advance(time.Minute)
	}
}

func TestAFixedCostAboveAKeysWholeLimitIsRefusedForGood(t *testing.T) {
	l := keylimittest.Limit(100)
	l.CostOf = "origin"
	k := newKeyed(t, gate.Config{Rules: []gate.Rule{{Target: gate.Target{Budget: "origin", Class: "low", Cost: 101}}}}, l)
	if a := k.do("/"); a.StatusCode != 429 || a.Header.Get("Retry-After") != "" || !strings.Contains(a.body, "too-large-for-key") {
		t.Errorf("%d %v %s", a.StatusCode, a.Header, a.body)
	}
}

func TestTheAccessLogNamesTheKeyLimitAndNotTheKey(t *testing.T) {
	watched := keylimittest.Limit(1)
	watched.Name, watched.Shadow = "watched", true
	k, path := newKeyed(t, gate.Config{}, keylimittest.Limit(2), watched), filepath.Join(t.TempDir(), "access.log")
	commit, _, err := k.log.Prepare(accesslog.All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	for range 3 {
		k.do("/", "X-Api-Key: secret")
	}
	k.do("/", "X-Api-Key: secret", "X-Api-Key: other")
	k.log.Close()
	text, _ := os.ReadFile(path)
	want := regexp.MustCompile(`^.*"admitted",.*"key_limit":"per-key","key_id":"[0-9a-f]{16}","key_remaining":1,.*
.*"shadow","cause":"key-limit",.*"key_limit":"watched",.*
.*"refused","cause":"key-limit",.*"key_limit":"per-key",.*"key_remaining":0.*
.*"status":400,"decision":"refused","cause":"bad-key","detail":"the header X-Api-Key is given twice.*
$`)
	if !want.Match(text) || strings.Contains(string(text), "secret") || strings.Contains(string(text), `"key_id":"0000000000000000"`) {
		t.Errorf("the log is:\n%s", text)
	}
}

func TestAProxyMayKeepOnlyAKeysRefusalAndOnlyBriefly(t *testing.T) {
	k := newKeyed(t, gate.Config{}, keylimittest.Limit(1))
	const request = "192.0.2.1\nGET\n/\nexample.com\nconnection: x-api-key\nx-api-key: a\ncontent-type: application/grpc"
	for _, c := range []struct {
		after      time.Duration
		kind, body string
		current    bool
		status     int
		keep       string
	}{
		{0, "text/plain", request, true, 415, ""},
		{0, "application/octet-stream", request, true, 200, "0"},
		{0, "application/octet-stream", request, true, 429, "1.000"},
		{0, "application/octet-stream", request, false, 429, "0.000"},
		{59750 * time.Millisecond, "application/octet-stream", request, true, 429, "0.250"},
		{0, "application/octet-stream", "192.0.2.1\nGET", true, 400, "0"},
		{0, "application/octet-stream", request + strings.Repeat("a", 1<<20), true, 400, "0"},
	} {
		k.Advance(c.after)
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/quota/ask", strings.NewReader(c.body))
		r.Header.Set("Content-Type", c.kind)
		k.ServeAsk(w, r, gate.OwnProxy, c.current)
		if w.Code != c.status || w.Header().Get("X-Subak-Keep") != c.keep {
			t.Errorf("%.20q: %d %v, want %d and to keep it for %q", c.body, w.Code, w.Header(), c.status, c.keep)
		}
	}
	if k.LastRefused() != "a" {
		t.Errorf("the key was %q", k.LastRefused())
	}
}
