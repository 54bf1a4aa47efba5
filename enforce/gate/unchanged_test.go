package gate_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// http2Client speaks HTTP/2 without TLS.
func http2Client(t *testing.T) *http.Client {
	tr := &http.Transport{Protocols: new(http.Protocols)}
	tr.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr}
}

func TestAnHTTP1ClientGetsNoInformationalResponseButContinue(t *testing.T) {
	for request, want := range map[string][]int{
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n":                                                {200},
		"POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\nx": {100, 200},
	} {
		c, r := dialProxy(t, false, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.WriteHeader(http.StatusProcessing)
			w.WriteHeader(http.StatusEarlyHints)
		})
		io.WriteString(c, request)
		if got := statuses(r); !slices.Equal(got, want) {
			t.Errorf("%.4s: statuses %v, want %v", request, got, want)
		}
	}
}

func TestPragmaGainsNoCacheControlAndLosesNone(t *testing.T) {
	for _, fields := range []string{"Pragma: no-cache\n", "Cache-Control: no-cache\nPragma: no-cache\n", "Cache-Control: max-age=5\nPragma: no-cache\n"} {
		u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
			head := headOf(r)
			io.CopyN(io.Discard, r, int64(strings.Count(head, "Content-Length: 1")))
			fmt.Fprintf(c, "HTTP/1.1 200 OK\n%sContent-Length: %d\nConnection: close\n\n%s\n", fields, len(head)+1, head)
		})
		for _, request := range []string{"GET / HTTP/1.1\nHost: a\n%s\n", "POST / HTTP/1.1\nHost: a\nContent-Length: 1\n%s\nx"} {
			_, r := raw(t, u, fmt.Sprintf(request, fields))
			for _, direction := range []string{"response", "request"} {
				got := ""
				for line := range strings.Lines(headOf(r)) {
					if strings.HasPrefix(line, "Cache-Control") || strings.HasPrefix(line, "Pragma") {
						got += line
					}
				}
				if got != fields {
					t.Errorf("the %s of a %.4s has %q, want %q", direction, request, got, fields)
				}
			}
		}
	}
}

func ambiguousTargets() []string {
	return []string{"/text/Hello%0AWorld.png", `/images\logo.png`, `/a\..\b?c=\`, "/a%09b%7f", "/a/..%2Fb", "/a/..;x/b"}
}

func TestAPathThatNothingReadsReachesTheBackendUnchanged(t *testing.T) {
	for _, scheme := range []string{"http", "h2c"} {
		backend := serve(t, http.HandlerFunc(echo))
		backend.Scheme = scheme
		other := gate.Rule{Match: matchspec.Match{Host: "b", Path: "/login"}, Allow: true}
		w := newFixture(t, 100, 100)
		u := serve(t, w.gate(gate.Config{Backends: to(backend), Rules: []gate.Rule{other}}))
		for _, target := range ambiguousTargets() {
			_, r := raw(t, u, "GET "+target+" HTTP/1.1\nHost: a\n\n")
			res, err := http.ReadResponse(r, nil)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(res.Body)
			if a := (response{res, string(body)}); res.StatusCode != http.StatusOK || a.echoed(t).URI != target {
				t.Errorf("%s to %s: status %d, %s", target, scheme, res.StatusCode, body)
			}
		}
		if got, want := w.counts(1).Admitted, int64(len(ambiguousTargets())); got != want {
			t.Errorf("%d charged, want %d", got, want)
		}
	}
}

func TestAnAmbiguousPathIsRefusedOnlyWhereItIsRead(t *testing.T) {
	matching := func(m policy.Match) policy.Limit {
		l := keylimittest.Limit(1000)
		l.SetMatches([]policy.Match{m})
		return l
	}
	plain, byClass, byPlan := keylimittest.Limit(1000), keylimittest.Limit(1000), keylimittest.Limit(1000)
	byClass.Classes = []policy.Class{{Name: "pay", Reserve: 500_000, Matches: []policy.Match{{Path: "/pay"}}}, {Name: "rest", Reserve: 500_000}}
	byPlan.PlanBy = policy.Source{From: policy.Path}
	rule := func(host, path string) gate.Config {
		r := pathRule(path, "low", 1)
		r.Match.Host = host
		return gate.Config{Rules: []gate.Rule{r}}
	}
	prefixed := to(&url.URL{Scheme: "http", Host: closedPort(t), Path: "/public"})
	for name, tc := range map[string]struct {
		cfg   gate.Config
		limit policy.Limit
		want  int
	}{
		"nothing":                  {gate.Config{}, plain, 200},
		"a rule":                   {rule("", "/login"), plain, 400},
		"a rule for the host":      {rule("*.com", "/login"), plain, 400},
		"a rule for another host":  {rule("other.*", "/login"), plain, 200},
		"a rule for all paths":     {rule("", "/*"), plain, 200},
		"a backend's prefix":       {gate.Config{Backends: prefixed}, plain, 400},
		"a key":                    {gate.Config{}, keylimittest.Limit(1000, policy.Source{From: policy.Path}), 400},
		"the host as a key":        {gate.Config{}, keylimittest.Limit(1000, policy.Source{From: policy.Host}), 200},
		"a limit":                  {gate.Config{}, matching(policy.Match{Path: "/login"}), 400},
		"a limit for another host": {gate.Config{}, matching(policy.Match{Host: "other.*", Path: "/login"}), 200},
		"an exception":             {gate.Config{}, matching(policy.Match{Except: []policy.Match{{Path: "/images*"}}}), 400},
		"a class":                  {gate.Config{}, byClass, 400},
		"a plan":                   {gate.Config{}, byPlan, 400},
	} {
		t.Run(name, func(t *testing.T) {
			tc.cfg.TrustedHops = 1
			k := newKeyed(t, tc.cfg, tc.limit)
			for _, target := range ambiguousTargets() {
				if got := k.do(target).StatusCode; got != tc.want {
					t.Errorf("%s: status %d, want %d", target, got, tc.want)
				}
				if got := k.do("/v1/check", "X-Original-URI: "+target).StatusCode; (got == http.StatusOK) != (tc.want == http.StatusOK) {
					t.Errorf("a check of %s: status %d", target, got)
				}
			}
		})
	}
}

func TestAnAmbiguousPathHidesNoOtherFault(t *testing.T) {
	k := newKeyed(t, gate.Config{TrustedHops: 1}, keylimittest.Limit(1000))
	for _, fields := range [][]string{
		{`X-Original-URI: /a\b`, "X-Subak-Host: other.example"}, {`X-Original-URI: /a\b%zz`}, {`X-Original-URI: /a\b%00`},
		{"X-Original-URI: /a\\b\tc"}, {`X-Original-URI: /a\b#c`}, {"X-Original-URI: /%0A/../../b"},
	} {
		if k.do("/v1/check", fields...).StatusCode == http.StatusOK {
			t.Errorf("%q is admitted", fields)
		}
	}
}

func TestAReloadChangesWhetherAnAmbiguousPathIsRefused(t *testing.T) {
	w := newFixture(t, 100, 100)
	cfg := gate.Config{Name: "edge", Backends: to(origin(t, echo)), Default: gate.Target{Budget: "origin", Class: "low"}}
	g := w.gate(cfg)
	for _, step := range []struct {
		rules []gate.Rule
		want  int
	}{{nil, 200}, {[]gate.Rule{pathRule("/login", "high", 1)}, 400}, {nil, 200}, {[]gate.Rule{{Backends: to(mustURL("http://" + closedPort(t) + "/public"))}}, 400}} {
		cfg.Rules = step.rules
		var err error
		if g, err = g.Renew(cfg, w.limits); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.Close)
		rec := httptest.NewRecorder()
		g.ServeHTTP(rec, httptest.NewRequest("GET", `/a\b`, nil))
		if rec.Code != step.want {
			t.Errorf("with %d rules: status %d, want %d", len(step.rules), rec.Code, step.want)
		}
	}
}

// Some servers respond with 411 without it, and a request's signature may cover it.
func TestAnEmptyBodyKeepsItsContentLength(t *testing.T) {
	u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
		fmt.Fprintf(c, "HTTP/1.1 200 OK\nConnection: close\nX-Lengths: %d\n\n", strings.Count(strings.ToLower(headOf(r)), "content-length: 0"))
	})
	for request, want := range map[string]string{
		"DELETE / HTTP/1.1\nContent-Length: 0": "1", "MKCOL / HTTP/1.1\nContent-Length: 0": "1", "GET / HTTP/1.1\nContent-Length: 0": "1",
		"POST / HTTP/1.1\nContent-Length: 0": "1", "PUT / HTTP/1.1\nContent-Length: 0": "1", "PATCH / HTTP/1.1\nContent-Length: 0": "1",
		"DELETE / HTTP/1.1": "0", "GET / HTTP/1.1": "0",
	} {
		if _, r := raw(t, u, request+"\nHost: a\n\n"); !strings.Contains(headOf(r), "X-Lengths: "+want) {
			t.Errorf("%q does not arrive with %s Content-Length", request, want)
		}
	}
}

func TestTheStartOfASlowResponseDoesNotWaitForItsEnd(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			back := servePipes(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", "2")
				io.WriteString(w, "a")
				http.NewResponseController(w).Flush()
				<-time.After(time.Minute)
				io.WriteString(w, "b")
			})).transport(t, false)
			began := time.Now()
			res, err := (&http.Client{Transport: proxyPipes(t, gate.Limits{}, back).transport(t, h2)}).Get("http://a/")
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			if n, _ := res.Body.Read(make([]byte, 1)); n != 1 || time.Since(began) > time.Second {
				t.Errorf("HTTP/2 %v: %d bytes after %v", h2, n, time.Since(began))
			}
			io.Copy(io.Discard, res.Body)
		})
	}
}
