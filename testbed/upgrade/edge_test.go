//go:build upgrade

package upgrade

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check the state of a web edge: version 3 of the epoch, clearance cookies
// and files of keys.

const siteFile = `
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3000/s}]
listeners:
  - {name: web, listen: "$LISTENER", backends: [{url: %q}], on_unknown: allow, trusted_hops: 1, trusted_peers: [127.0.0.0/8], clearance: {ttl: 1h, challenge: true}}
`

// newSite starts a cluster with these key limits, in front of an origin that clears the visitors of
// /login.
func newSite(t *testing.T, binary, limits string) *gateway {
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			w.Header().Set(clearance.Header, "true")
		}
	}))
	t.Cleanup(origin.Close)
	g := &gateway{Fleet: newFleet(t, listed), t: t}
	g.Config = listed + fmt.Sprintf(siteFile, origin.URL) + limits
	g.startListed(binary, first...)
	return g
}

// pageRequest is a browser's request for a page. The host and the client have defaults.
type pageRequest struct{ host, path, client, cookie string }

type pageResponse struct {
	status  int
	cookies []*http.Cookie
	body    string
}

func (p pageRequest) header() map[string]string {
	return map[string]string{"Host": cmp.Or(p.host, "Shop.Example:8443"), "Accept": "text/html", "Cookie": p.cookie, "X-Forwarded-For": cmp.Or(p.client, "192.0.2.1")}
}

func (p pageRequest) send(t *testing.T, n *fleet.Node) pageResponse {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Listener+p.path, nil)
	must(t, err)
	for name, value := range p.header() {
		req.Header.Set(name, value)
	}
	req.Host = req.Header.Get("Host")
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return pageResponse{resp.StatusCode, resp.Cookies(), string(body)}
}

// wantServed sends a request n times, to the nodes in turn, and fails unless all are served.
func (g *gateway) wantServed(p pageRequest, n int) {
	g.t.Helper()
	for i := range n {
		node := g.Running()[i%nodes]
		if got := p.send(g.t, node).status; got != http.StatusOK {
			g.t.Errorf("%s, version %s, responds to request %d of %+v with %d", node.Name, node.Status().Version, i+1, p, got)
		}
	}
}

// wantRefused fails unless every node refuses a request.
func (g *gateway) wantRefused(p pageRequest) {
	g.t.Helper()
	for _, node := range g.Running() {
		if got := p.send(g.t, node).status; got != http.StatusTooManyRequests && got != http.StatusForbidden {
			g.t.Errorf("%s, version %s, responds to %+v with %d, want a refusal", node.Name, node.Status().Version, p, got)
		}
	}
}

// edgeLimits has every field that needs version 3 of the epoch. Its argument is the amount of each key.
const edgeLimits = `
key_limits:
  - {name: host, per: {host: true}, match: {path: /host}, limit: %[1]d/month}
  - {name: network, per: {client: true, ipv4_prefix: 24}, match: {path: /network, except_network: [203.0.113.0/24]}, limit: %[1]d/month}
  - {name: query, per: {client: true}, match: {query: {action: edit}, cleared: false}, limit: %[1]d/month}
  - {name: cookie, per: {client: true}, match: {cookie: {plan: free}}, limit: %[1]d/month}
  - {name: visitor, per: {clearance: true}, limit: %[1]d/month}
  - name: site
    per: {host: true}
    match: {path: /classes}
    limit: 100/s
    classes: [{name: cleared, reserve: 60%%, match: {cleared: true}}, {name: uncleared, reserve: 40%%}]
`

// The two requests of each pair have the same key under edgeLimits.
var edgePairs = [][2]pageRequest{
	{{path: "/host", host: "a.example"}, {path: "/host", host: "A.example:8080"}},
	{{path: "/network", client: "198.51.100.1"}, {path: "/network", client: "198.51.100.2"}},
	{{path: "/?action=edit"}, {path: "/wiki?action=edit"}},
	{{path: "/", cookie: "plan=free"}, {path: "/", cookie: "theme=dark; plan=free"}},
}

// The nodes' files allow one request for each key, so the nodes know of more only from the epoch.
func TestUpgradeKeepsVersion3OfTheEpoch(t *testing.T) {
	old := lastRelease(t)
	for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			keepsVersion3(newSite(t, old.binary, fmt.Sprintf(edgeLimits, 1)), old, by)
		})
	}
}

func keepsVersion3(g *gateway, old release, by transfer) {
	for round, binary := range []string{present, old.binary} {
		want := g.changeKeyLimits(fmt.Sprintf(edgeLimits, 3*(round+1)))
		for _, pair := range edgePairs {
			g.wantServed(pair[0], 1)
		}
		by(g, binary)
		if binary == present {
			want = awaitFileRecord(g.Fleet, want)
		}
		for _, n := range g.Running() {
			if got := n.Status().Epoch; got != want {
				g.t.Errorf("%s has the epoch %+v, want %+v", binary, got, want)
			}
		}
		for _, pair := range edgePairs {
			g.wantServed(pair[1], 2)
			g.wantRefused(pair[1])
		}
		g.wantServed(pageRequest{path: "/network", client: "203.0.113.1"}, 7)
		g.wantServed(pageRequest{path: "/?action=view", cookie: "plan=pro"}, 1)
	}
}

// clearedLimits admits one uncleared request for /members, and five for each clearance.
const clearedLimits = `
key_limits:
  - {name: uncleared, per: {host: true}, match: {path: /members, cleared: false}, limit: 1/month}
  - {name: visitor, per: {clearance: true}, match: {path: /members}, limit: 5/month}
`

// A visitor must not be challenged again after a deploy, and must not get a new amount either.
func TestUpgradeAcceptsTheClearancesOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newSite(t, old.binary, clearedLimits)
		g.keepGossipKeys()
		g.wantServed(pageRequest{path: "/members"}, 1)
		var visitors []pageRequest
		for _, binary := range []string{present, old.binary} {
			for _, cookie := range []string{g.logIn(), g.solveChallenge()} {
				visitors = append(visitors, pageRequest{path: "/members", cookie: cookie})
			}
			by(g, binary)
			g.wantRefused(pageRequest{path: "/members"})
			for _, v := range visitors {
				g.wantServed(v, 2)
			}
		}
		for _, v := range visitors[:2] { // these have been served by both versions
			g.wantServed(v, 1)
			g.wantRefused(v)
		}
	})
}

// logIn returns the cookie of a visitor whom the origin has cleared.
func (g *gateway) logIn() string {
	g.t.Helper()
	r := pageRequest{path: "/login"}.send(g.t, g.Node("ams"))
	if len(r.cookies) != 1 {
		g.t.Fatalf("a login gets %+v, want one cookie", r)
	}
	return r.cookies[0].Name + "=" + r.cookies[0].Value
}

// solveChallenge returns the cookie of a visitor who has solved the challenge of /members. The name
// is spelled out, because browsers keep the one that the release's script has set.
func (g *gateway) solveChallenge() string {
	g.t.Helper()
	token := g.awaitChallenge(regexp.MustCompile(`data-token="challenge\.([0-9a-f]+)\.`))
	return "subak_proof=" + clearance.Solve(token[1])
}

// awaitChallenge returns the submatches of a pattern in the challenge of /members.
func (g *gateway) awaitChallenge(pattern *regexp.Regexp) (token []string) {
	g.t.Helper()
	// A node challenges nobody for a moment after its start.
	g.Await("a challenge for an uncleared visitor", func() bool {
		r := pageRequest{path: "/members"}.send(g.t, g.Node("ams"))
		token = pattern.FindStringSubmatch(r.body)
		return token != nil
	})
	return token
}

const domains = "domain,limit\nexample.com,3/month\n*.shop.example,4/month\nbücher.example,5/month\nblog.example,7/month\nretired.example,blocked\n"

var domainCounts = []struct {
	hosts  [3]string // they share a count
	amount int
}{
	{[3]string{"example.com", "Example.COM:8443", "example.com."}, 3},
	{[3]string{"a.shop.example", "b.shop.example", "c.d.shop.example"}, 4},
	{[3]string{"xn--bcher-kva.example", "XN--BCHER-KVA.example", "xn--bcher-kva.example:80"}, 5},
	{[3]string{"unlisted.example", "mail.example.com", "shop.example"}, 6},
	{[3]string{"blog.example", "www.blog.example", "blog.example"}, 7},
}

// newDomains starts a site whose key limit has the file domains.
func newDomains(t *testing.T, old release) *gateway {
	file := filepath.Join(t.TempDir(), "domains.csv")
	must(t, os.WriteFile(file, []byte(domains), 0o600))
	return newSite(t, old.binary, fmt.Sprintf("key_limits: [{name: site, per: {host: true}, keys_file: %q, limit: 6/month}]\n", file))
}

// A host's count is stored under the name that the file gives it, so both versions must derive the
// same name from each kind of line.
func TestUpgradeKeepsTheCountsOfAFileOfKeys(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newDomains(t, old)
		for round, binary := range []string{present, old.binary} {
			for _, c := range domainCounts {
				g.wantServed(pageRequest{host: c.hosts[round]}, 1)
			}
			by(g, binary)
			g.wantRefused(pageRequest{host: "retired.example"})
		}
		for _, c := range domainCounts {
			g.wantServed(pageRequest{host: c.hosts[2]}, c.amount-2)
			g.wantRefused(pageRequest{host: c.hosts[2]})
		}
	})
}
