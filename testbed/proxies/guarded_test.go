//go:build slow

package proxies

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// This file checks that adding Subak never weakens a site's access control. Each proxy serves
// several sites with their own access rules. The sites run once without Subak, to confirm the
// expected responses, and once with each guide and snippet, while the node is up, hanging and down.
// The sites are defined in the files guarded_PROXY_test.go.

// Credentials that the sites accept.
const (
	password = "Authorization: Basic YWxpY2U6c2VjcmV0" // alice:secret
	session  = "Cookie: session=good"
	// passwordSHA is that password in the format of htpasswd.
	passwordSHA = "alice:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
)

// guardedSite is a virtual host with its own access rules.
type guardedSite struct {
	host string
	// outer and inner are fragments of the site's configuration. Where they are inserted depends on
	// the proxy.
	outer, inner string
	credentials  string // a header with which the site admits a request
	user         string // the X-User value that the origin must see, whatever the client sent
	closed       bool   // the site admits no request at all
	refusals     []refusal
}

// refusal is a request that a site does not pass to its origin, and the site's response.
type refusal struct {
	path, header string
	status       int
	page         string // expected substring of the body
}

// integration is one way to add Subak to a proxy.
type integration struct {
	name string
	// node starts the node. It is nil for the sites without Subak.
	node  func(t *testing.T) *stage
	start func(g *guardedStage) (*rig.Process, []guardedSite)
	only  policy // the fixed failure policy, if the integration supports only one
}

// guardedStage is a test fixture whose proxy serves sites with their own access rules.
type guardedStage struct {
	*stage
	policy policy
	proxy  *rig.Process
	sites  []guardedSite
	names  *strings.Replacer // fills in the placeholders in the sites' configuration
	edits  *strings.Replacer // if set, what an integration changes in the sites' own lines

	mu     sync.Mutex
	leaked []string // requests that wrongly reached the origin; guarded by mu
}

func TestAddingSubakNeverWeakensASite(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // not t.Parallel, which would limit how many subtests wait for a hanging node at once
	running := make(chan struct{}, 12)
	for _, in := range slices.Concat(nginxIntegrations(), haproxyIntegrations(), caddyIntegrations(), traefikIntegrations()) {
		for name, p := range map[string]policy{"fail open": open, "fail closed": closed} {
			if in.only != 0 && in.only != p {
				continue
			}
			all.Go(func() {
				running <- struct{}{}
				defer func() { <-running }()
				t.Run(in.name+"/"+name, func(t *testing.T) { in.check(t, p) })
			})
		}
	}
	all.Wait()
}

func (in integration) check(t *testing.T, p policy) {
	g := in.prepare(t, p)
	g.proxy, g.sites = in.start(g)
	defer func() {
		if t.Failed() {
			t.Logf("the proxy said:\n%s", g.proxy.Last(8))
		}
	}()
	g.eachSite(t, "admits", g.wantAdmission)
	if in.node == nil {
		g.eachSite(t, "refuses", g.wantOwnRefusals)
		return
	}
	g.eachSite(t, "node up", func(t *testing.T, s guardedSite) {
		g.wantOwnRefusals(t, s)
		g.wantLimit(t, s)
	})
	if err := g.node.Pause(); err != nil {
		t.Fatal(err)
	}
	g.eachSite(t, "node hangs", g.wantFallback)
	g.node.Kill()
	g.eachSite(t, "node down", g.wantFallback)
}

func (in integration) prepare(t *testing.T, p policy) *guardedStage {
	g := &guardedStage{policy: p}
	if in.node == nil {
		g.stage = prepareStage(t)
	} else {
		g.stage = in.node(t)
	}
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	g.origin.addr = serve(func(w http.ResponseWriter, r *http.Request) {
		if name := r.Header.Get("X-Must-Be-Refused"); name != "" {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.leaked = append(g.leaked, name)
		}
		fmt.Fprintf(w, "origin: user=%s.", r.Header.Get("X-User"))
	})
	g.names = strings.NewReplacer(
		"ORIGIN", g.origin.addr, "HELPER", serve(serveLoginAndPages), "NOBODY", fleet.FreeAddress(t), "SITE", g.site, "DIR", g.dir,
	)
	return g
}

// serveLoginAndPages is the sites' external authentication service, and also serves their error
// pages.
func serveLoginAndPages(w http.ResponseWriter, r *http.Request) {
	switch status, isPage := strings.CutPrefix(r.URL.Path, "/pages/"); {
	case isPage:
		fmt.Fprint(w, "site page ", status)
	case "Cookie: "+r.Header.Get("Cookie") == session:
		w.Header().Set("X-User", "alice")
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// quotaNodeWith returns a function that starts a node that assigns quotas to proxies. The node has
// the classes of listeners.yaml and the given key limits.
func quotaNodeWith(keyLimits string) func(t *testing.T) *stage {
	return func(t *testing.T) *stage {
		return quotaStage(t, "[{name: origin, limit: 10000/s, classes: [{name: confirmed, reserve: 9999.999/s, lend: 0%, borrow: 0%}, "+
			"{name: uncleared, reserve: 0.001/s, lend: 0%, borrow: 0%}]}]",
			"    budget: origin\n    default: {class: uncleared}\n    rules: [{match: {method: [POST], path: \"/api/*\"}, class: confirmed}]\n"+keyLimits)
	}
}

// clearanceNode starts a node whose listeners have clearances and the refusal page.
func clearanceNode(t *testing.T) *stage {
	r := prepareStage(t)
	r.configure(func(text string) string {
		return strings.ReplaceAll(text, "trusted_hops: 1\n", "trusted_hops: 1\n    clearance: true\n    refusal_page: true\n")
	})
	r.startNode()
	return r
}

// everyKey is a key limit that matches all requests, so a proxy with quotas must consult its node
// for each one.
const everyKey = "key_limits: [{name: per-client, per: {client: true}, limit: 100000/s}]\n"

// fallbackFlag returns the --fallback flag of subak snippet that matches the fixture's policy, fail
// open or fail closed.
func (g *guardedStage) fallbackFlag() string {
	if g.policy == closed {
		return "--fallback=refuse"
	}
	return "--fallback=pass"
}

// eachSite checks all sites at once, so that their waits for a hanging node overlap.
func (g *guardedStage) eachSite(t *testing.T, state string, check func(*testing.T, guardedSite)) {
	var all sync.WaitGroup
	for _, s := range g.sites {
		all.Go(func() { t.Run(state+"/"+s.host, func(t *testing.T) { check(t, s) }) })
	}
	all.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.leaked) > 0 {
		t.Errorf("%s: the origin got requests that the site refuses without Subak: %q", state, slices.Compact(slices.Sorted(slices.Values(g.leaked))))
	}
	g.leaked = nil
}

// visit sends a request with the site's credentials, and with a forged user if the site sets one.
func (g *guardedStage) visit(t *testing.T, s guardedSite, method, path string) response {
	header := []string{"Host: " + s.host, cmp.Or(s.credentials, "Accept: */*")}
	if s.user != "" {
		header = append(header, "X-User: forged")
	}
	return send(t, method, g.url(path), "", header...)
}

// intrude sends a request that the site must refuse. With method POST, Subak admits it, so only the
// site's own rules stop it.
func (g *guardedStage) intrude(t *testing.T, s guardedSite, method string, r refusal) response {
	return send(t, method, g.url(r.path), "a body", "Host: "+s.host, cmp.Or(r.header, "Accept: */*"),
		fmt.Sprintf("X-Must-Be-Refused: %s %s%s %s", method, s.host, r.path, r.header))
}

func (r refusal) matches(a response) bool {
	return a.StatusCode == r.status && strings.Contains(a.body, r.page)
}

// bySubak reports whether a response looks like a refusal by the Subak integration, for lack of
// tokens or of a reachable node.
func bySubak(a response) bool {
	return slices.Contains([]int{429, 500, 502, 503, 504}, a.StatusCode) && !strings.Contains(a.body, "origin:")
}

// await repeats a request until done accepts the response. The proxy files keep their real
// timeouts, so on a busy machine any single check may time out. The origin records leaked requests
// from every attempt.
func (g *guardedStage) await(t *testing.T, what string, ask func() response, done func(response) bool) (a response) {
	t.Helper()
	looks := -1
	err := g.proxy.Await(t.Context(), what, func() bool {
		if looks++; looks%5 != 0 {
			return false
		}
		a = ask()
		return done(a)
	})
	if err != nil {
		t.Fatalf("%v\nthe last response was %v %q", err, a.Response, a.body)
	}
	return a
}

func (g *guardedStage) wantAdmission(t *testing.T, s guardedSite) {
	if !s.closed {
		g.wantOrigin(t, s, "POST", "/api/x")
	}
}

func (g *guardedStage) wantOrigin(t *testing.T, s guardedSite, method, path string) {
	a := g.await(t, "an admission", func() response { return g.visit(t, s, method, path) }, func(a response) bool { return !bySubak(a) })
	if want := "origin: user=" + s.user + "."; a.StatusCode != http.StatusOK || a.body != want {
		t.Errorf("%s %s with credentials: %d %q, want 200 %q", method, path, a.StatusCode, a.body, want)
	}
}

// wantOwnRefusals checks that forbidden requests get the site's own status and error page.
func (g *guardedStage) wantOwnRefusals(t *testing.T, s guardedSite) {
	for _, r := range s.refusals {
		a := g.await(t, fmt.Sprint("the refusal ", r), func() response { return g.intrude(t, s, "POST", r) },
			func(a response) bool { return r.matches(a) || !bySubak(a) })
		if !r.matches(a) {
			t.Errorf("%s %s: %d %q, want %d %q", r.path, r.header, a.StatusCode, a.body, r.status, r.page)
		}
	}
}

// wantSomeRefusal checks requests that both the site and Subak refuse. Either refusal is accepted.
func (g *guardedStage) wantSomeRefusal(t *testing.T, s guardedSite, method string) {
	for _, r := range s.refusals {
		if a := g.intrude(t, s, method, r); !r.matches(a) && !bySubak(a) {
			t.Errorf("%s %s %s: %d %q, want %d %q or a refusal by Subak", method, r.path, r.header, a.StatusCode, a.body, r.status, r.page)
		}
	}
}

// wantLimit checks that Subak's limit applies to the site. It uses GET, which is charged to the
// class without tokens.
func (g *guardedStage) wantLimit(t *testing.T, s guardedSite) {
	if !s.closed {
		g.await(t, "the limit", func() response { return g.visit(t, s, "GET", "/page") },
			func(a response) bool { return a.StatusCode == http.StatusTooManyRequests })
	}
	g.wantSomeRefusal(t, s, "GET")
}

// wantFallback checks a site's responses while the node does not respond.
func (g *guardedStage) wantFallback(t *testing.T, s guardedSite) {
	if g.policy == closed {
		if !s.closed {
			g.await(t, "a refusal without the node", func() response { return g.visit(t, s, "POST", "/api/x") }, bySubak)
		}
		g.wantSomeRefusal(t, s, "POST")
		return
	}
	if !s.closed {
		g.wantOrigin(t, s, "GET", "/page")
	}
	g.wantOwnRefusals(t, s)
}

// between returns the text from the first occurrence of begin up to the next of end, without either.
func between(t *testing.T, text, begin, end string) string {
	t.Helper()
	_, rest, begun := strings.Cut(text, begin)
	part, _, ended := strings.Cut(rest, end)
	if !begun || !ended {
		t.Fatalf("no %q followed by %q in:\n%s", begin, end, text)
	}
	return part
}
