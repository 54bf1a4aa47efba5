package gate_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
)

func pathRule(pattern, class string, cost int64) gate.Rule {
	return gate.Rule{Match: matchspec.Match{Path: pattern}, Target: gate.Target{Budget: "origin", Class: class, Cost: cost}}
}

// billed sends a forward-auth check for a path, and returns the amounts charged to the classes high
// and low.
func billed(t *testing.T, unknown gate.Unknown, uri string, rules ...gate.Rule) (status int, cost [2]int64) {
	w := newFixture(t, 100, 100)
	r, rec := httptest.NewRequest("GET", "/v1/check", nil), httptest.NewRecorder()
	r.Header.Set("X-Original-URI", uri)
	w.gate(gate.Config{Check: gate.Check{Enabled: true}, TrustedHops: 1, OnUnknown: unknown, Rules: rules}).ServeHTTP(rec, r)
	return rec.Code, [2]int64{w.counts(0).Admitted, w.counts(1).Admitted}
}

func TestEveryAliasOfAResourceIsChargedAsThatResource(t *testing.T) {
	for pattern, paths := range map[string]string{
		"/login": "/login/ /login/. /login%2F /login// /LOGIN /Login/ /login;jsessionid=1 /;x/login /login%3Bx /login.json /login.a.b " +
			"/login. /login%20 /%20login /login%5C /log%C4%B1n /login::$DATA /(S(x))/login /login/index.php /index.php/login " +
			"//x/login /x%2Fy/../login /login//.. /%6cogin",
		"/login/":      "/login /LOGIN /login/default.aspx",
		"/xmlrpc.php":  "/xmlrpc.php/x /xmlrpc.php/a.css",
		"/Api/*":       "/api/x /Api /api.json /Api;v=1/x /Api%2Fx /Api/../x /Api/%2e%2e/x",
		"/u/*/photo":   "/u/7/photo/ /U/7/Photo.png",
		"*.pdf":        "/a.PDF /a.pdf/ /a.pdf;x /a.pdf.",
		"/w/https://*": "/w/https://h/a /w/https:/h/a /w/https%3A%2F%2Fh",
	} {
		rule := pathRule(pattern, "high", 1)
		u := serve(t, newFixture(t, 0, 100).gate(gate.Config{Backends: to(origin(t, echo)), Rules: []gate.Rule{rule}}))
		for p := range strings.FieldsSeq(paths) {
			if status, cost := billed(t, gate.UnknownAllow, p, rule); status != http.StatusOK || cost[0] != 1 {
				t.Errorf("check of %s under %s: status %d, charged %v", p, pattern, status, cost)
			}
			_, r := rawBytes(t, u, "GET "+p+" HTTP/1.0\r\n\r\n")
			if got := statuses(r); len(got) != 1 || got[0] != http.StatusTooManyRequests {
				t.Errorf("%s under %s: %v, want 429", p, pattern, got)
			}
		}
	}
}

func TestARespellingAddsChargesAndAUsualPathHasOne(t *testing.T) {
	rules := []gate.Rule{
		pathRule("/a/", "high", 1), pathRule("/a", "high", 5), pathRule("/static/*", "high", 1), pathRule("*.css", "high", 1),
		pathRule("/login", "high", 3), pathRule("/login", "low", 50), pathRule("/login.js", "low", 2),
		pathRule("/users", "high", 2), pathRule("/users/*", "low", 4), pathRule("*;debug*", "high", 60), pathRule("/dir/*/", "high", 70),
	}
	for paths, want := range map[string][2]int64{
		"/ /logins /login/x /x/login /staticx /dir/file":    {0, 1},
		"/login /login/ //login /login/.":                   {3, 0},
		"/static/A.png /static/a%2Fb /static//x /x.css":     {1, 0},
		"/x/../static/a /static/../x /STATIC/a /%73tatic/a": {1, 1},
		"/x;.css /static%2Fa /x.CSS":                        {1, 1},
		"/a /a/":                                            {5, 0},
		"/login.css /login;.css /static/../login":           {3, 0},
		"/LOGIN /login.json":                                {3, 1},
		"/login.js":                                         {0, 2},
		"/users":                                            {2, 0},
		"/users/7":                                          {0, 4},
		"/users/":                                           {2, 4},
		"/a/%61%2F%5C;/../" + strings.Repeat("x", 8000):     {0, 0},
	} {
		for p := range strings.FieldsSeq(paths) {
			if _, got := billed(t, gate.UnknownDefault, p, rules...); got != want {
				t.Errorf("%.40s: charged %v, want %v", p, got, want)
			}
		}
	}
	for p, want := range map[string]int{"/login/": 200, "/LOGIN": 403, "/secret/../login": 403, "/secret;.css": 403} {
		if got, _ := billed(t, gate.UnknownDeny, p, rules...); got != want {
			t.Errorf("%s where unknown paths are denied: %d, want %d", p, got, want)
		}
	}
}

func TestARequestThatOneRuleRefusesCostsTheOtherNothing(t *testing.T) {
	w := newFixture(t, 10, 0)
	u := serve(t, w.gate(gate.Config{Backends: to(origin(t, echo)), Rules: []gate.Rule{pathRule("/health", "high", 1)}}))
	a := send(t, "GET", u, "/HEALTH")
	wantStatus(t, a, http.StatusTooManyRequests)
	if w.counts(0).Admitted != 0 || !strings.Contains(a.body, "origin/low") {
		t.Errorf("%+v, %s", w.counts(0), a.body)
	}
}

func TestAResponseIsPacedByTheEgressOfEveryRuleThatIsCharged(t *testing.T) {
	w := newFixture(t, 10_000, 400)
	a, b := pathRule("/a", "high", 1), pathRule("/A", "low", 1)
	a.Egress, b.Egress = a.Target, b.Target
	backend := origin(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 300)) })
	send(t, "GET", serve(t, w.gate(gate.Config{Backends: to(backend), Rules: []gate.Rule{a, b}})), "/a")
	if high, low := w.counts(0).Admitted, w.counts(1).Admitted; high != 301 || low != 301 {
		t.Errorf("charged %d and %d, want 301 each", high, low)
	}
}
