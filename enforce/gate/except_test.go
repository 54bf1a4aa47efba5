package gate_test

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The manual promises that an exception applies only if every reading of a request meets it.
func TestNoSpellingOfARequestGetsAnExceptionThatItsOtherReadingsLack(t *testing.T) {
	type request []string
	const trusted, stranger = "From: 192.0.2.1:1", "From: 203.0.113.1:1"
	for name, c := range map[string]struct {
		except            policy.Match
		excepted, counted []request
	}{
		"a path": {
			policy.Match{Path: "/poll"},
			[]request{{"/poll"}, {"/poll?x=/login"}, {"POST /poll"}},
			[]request{{"/"}, {"/poll/"}, {"/POLL"}, {"/%70oll"}, {"/poll.json"}, {"/login/../poll"}, {"//poll"}, {"/poll;x"}, {"/login?/poll"}},
		},
		"a directory": {
			policy.Match{Path: "/static/*"},
			[]request{{"/static/a.css"}, {"/static/a/b"}, {"/static/a%20b.png"}},
			[]request{{"/static"}, {"/static/../login"}, {"/static/%2e%2e/login"}, {"/static%2Flogin"}, {"//static/login"}, {"/static/a.php/login"}},
		},
		"a suffix": {
			policy.Match{Path: "*.css"},
			[]request{{"/a/b.css"}},
			[]request{{"/login;.css"}, {"/xmlrpc.php/a.css"}, {"/XMLRPC.PHP/a.css"}, {"/login?.css"}},
		},
		"below a script": {
			policy.Match{Path: "/index.php/api/*"},
			[]request{{"/index.php/api/items"}},
			[]request{{"/index.php/login"}},
		},
		"a method": {
			policy.Match{Methods: []string{"HEAD", "OPTIONS"}},
			[]request{{"OPTIONS /"}, {"OPTIONS /", "X-HTTP-Method-Override: HEAD"}},
			[]request{{"/"}, {"OPTIONS /", "X-HTTP-Method-Override: POST"}, {"OPTIONS /?_method=post"}, {"POST /", "X-HTTP-Method-Override: OPTIONS"}},
		},
		"a header": {
			policy.Match{Headers: map[string]string{"X-Role": "staff"}},
			[]request{{"/", "X-Role: staff"}},
			[]request{{"/"}, {"/", "X-Role: staff", "X-Role: guest"}, {"/", "X-Role: staff", "X_Role: guest"}, {"/", "X-Role: staff", stranger}},
		},
		"a missing header": {
			policy.Match{WithoutHeaders: []string{"X-Token"}},
			[]request{{"/"}, {"/", "X-Token: "}, {"/", stranger}},
			[]request{{"/", "X-Token: a"}, {"/", "X-Token: ", "X-Token: a"}, {"/", "X_Token: a"}},
		},
		"a cookie": {
			policy.Match{Cookies: map[string]string{"session": "s*"}},
			[]request{{"/", "Cookie: a=b; session=s1"}},
			[]request{{"/"}, {"/", "Cookie: session=s1; session=t"}, {"/", "Cookie: SESSION=s1"}, {"/", "Cookie: a=b,session=s1"}},
		},
		"a parameter": {
			policy.Match{Query: map[string]string{"action": "view"}},
			[]request{{"/?action=view"}},
			[]request{{"/?action=view&action=edit"}, {"/?ACTION=view"}, {"/?action=view&action[]=edit"}, {"/?a=b;action=view"}},
		},
		"a network": {
			policy.Match{Networks: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}},
			[]request{{"/", trusted}},
			[]request{{"/", stranger}, {"/", "From: unknown"}, {"/", stranger, "X-Forwarded-For: 192.0.2.1"}},
		},
		"two conditions": {
			policy.Match{Host: "a.example", Methods: []string{"GET"}},
			[]request{{"http://A.example/"}},
			[]request{{"http://b.example/"}, {"POST http://a.example/"}},
		},
		"a descriptor": {policy.Match{Descriptor: map[string]string{"plan": "pro"}}, nil, []request{{"/", "Plan: pro"}}},
	} {
		t.Run(name, func(t *testing.T) {
			l := keylimittest.Limit(1)
			l.Match.Except = []policy.Match{{Path: "/another"}, c.except}
			k := newKeyed(t, gate.Config{TrustedPeers: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}, l)
			wantStatus(t, k.do("DELETE /first", "X-Token: a", stranger), http.StatusOK)
			for want, requests := range map[int][]request{http.StatusOK: c.excepted, http.StatusTooManyRequests: c.counted} {
				for _, r := range requests {
					if got := k.do(r[0], r[1:]...).StatusCode; got != want {
						t.Errorf("%q: got %d, want %d", r, got, want)
					}
				}
			}
		})
	}
}

func TestAnExceptionBelongsToItsOwnMatch(t *testing.T) {
	l := keylimittest.Limit(1)
	l.SetMatches([]policy.Match{{Path: "/api/*", Except: []policy.Match{{Methods: []string{"GET"}}}}, {Path: "/api/export"}})
	k := newKeyed(t, gate.Config{}, l)
	wantStatus(t, k.do("POST /api/items"), http.StatusOK)
	wantStatus(t, k.do("POST /api/items"), http.StatusTooManyRequests)
	wantStatus(t, k.do("/api/items"), http.StatusOK)
	wantStatus(t, k.do("/api/export"), http.StatusTooManyRequests)
}
