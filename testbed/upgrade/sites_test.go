//go:build upgrade

package upgrade

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/edge/clearance"
)

// siteLimits admits one uncleared request for /members at all hosts of a line together.
const siteLimits = "key_limits: [{name: uncleared, per: {host: true}, keys_file: %q, match: {path: /members, cleared: false}, limit: 1/month}]\n"

// newSiteOfHosts starts a site with several hosts, which has admitted its one uncleared request.
func newSiteOfHosts(t *testing.T, old release) *gateway {
	file := filepath.Join(t.TempDir(), "domains.csv")
	must(t, os.WriteFile(file, []byte("shop.example,1/month\n*.shop.example,same as shop.example\n"), 0o600))
	g := newSite(t, old.binary, fmt.Sprintf(siteLimits, file))
	g.keepGossipKeys()
	g.wantServed(pageRequest{path: "/members"}, 1)
	return g
}

// The second round has cookies that depend on a gossip key, unless the state is transferred over the network.
func TestUpgradeAcceptsTheSiteCookiesOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newSiteOfHosts(t, old)
		var cookies []string
		for _, binary := range []string{present, old.binary} {
			cookies = append(cookies, g.logInToSite(), g.solveSiteChallenge())
			by(g, binary)
			g.wantRefused(pageRequest{host: "static.shop.example", path: "/members"})
			for _, cookie := range cookies {
				g.wantServed(pageRequest{host: "static.shop.example", path: "/members", cookie: cookie}, nodes)
			}
		}
	})
}

// logInToSite is logIn for the cookie that browsers also send to the site's other hosts.
func (g *gateway) logInToSite() string {
	g.t.Helper()
	r := pageRequest{path: "/login"}.send(g.t, g.Node("ams"))
	i := slices.IndexFunc(r.cookies, func(c *http.Cookie) bool { return c.Domain == "shop.example" })
	if i < 0 {
		g.t.Fatalf("a login gets %+v, want a cookie for the site", r)
	}
	return r.cookies[i].Name + "=" + r.cookies[i].Value
}

// solveSiteChallenge is solveChallenge for that cookie, as the release's script writes it.
func (g *gateway) solveSiteChallenge() string {
	g.t.Helper()
	token := g.awaitChallenge(regexp.MustCompile(`data-token="challenge\.([0-9a-f]+)\.\d+\.(\w+)\.`))
	puzzle, seal := token[1], token[2]
	return fmt.Sprintf("subak_proof_%s=%s.%s", seal[:8], seal, clearance.Solve(puzzle))
}
