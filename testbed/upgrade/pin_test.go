//go:build upgrade

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestUpgradeAllowsAPinOnlyBetweenItsEndAndARollback(t *testing.T) {
	between(t, v080, v080, func(t *testing.T, old release) {
		g := &gateway{Fleet: fleet.New(t, listed+monthlyLimits), t: t}
		g.startListed(old.binary, first...)
		ams, fra, sin := g.Node("ams"), g.Node("fra"), g.Node("sin")
		replace := func(n *fleet.Node, binary string) {
			g.stop(n)
			n.Start(fleet.Options{Disk: true, Binary: binary})
			g.awaitReady()
		}
		wantRefusal := func(at *fleet.Node, message string) {
			t.Helper()
			out, code := ams.Run("limit", "origin", "10/s", "--pin", "--admin", at.AdminAddress)
			if code == 0 || !strings.Contains(out, message) || !strings.Contains(out, "upgrade all nodes first, or set the limit without --pin") {
				t.Fatalf("a pin at %s exits with %d:\n%s", at.Name, code, out)
			}
		}
		awaitLimit := func(want float64) {
			t.Helper()
			g.Await("all nodes have the limit", func() bool {
				return !slices.ContainsFunc(g.Running(), func(n *fleet.Node) bool {
					s := n.Status()
					return !s.Epoch.Active || s.Epoch != ams.Status().Epoch || s.Budgets[0].Limit != want
				})
			})
		}
		expectAdmitted(t, g.Fleet, "plain", "customer", 10, 10)
		expectAdmitted(t, g.Fleet, "strict", "customer", 10, 10)

		replace(ams, present)
		wantRefusal(ams, "pins are unknown to the version that runs on fra, sin")
		wantRefusal(sin, "pins are unknown to the version that runs on this node")
		replace(fra, present)
		wantRefusal(fra, "pins are unknown to the version that runs on sin")
		awaitLimit(3000)

		replace(sin, present)
		ams.MustRun("limit", "origin", "10/s", "--pin", "--wait")
		ams.MustRun("limit", "plain", "25/month", "--pin", "--wait")
		awaitLimit(10)
		expectAdmitted(t, g.Fleet, "plain", "customer", 20, 15)

		t.Log("the older release refuses to start with a pin, and leaves the data directory usable")
		g.stop(sin)
		logged := len(sin.Log())
		sin.Launch(fleet.Options{Disk: true, Binary: old.binary})
		if code := sin.Wait(); code == 0 || !strings.Contains(sin.Log()[logged:], "start the version that wrote it") {
			t.Fatalf("it exits with %d:\n%s", code, sin.Log()[logged:])
		}
		sin.Start(fleet.Options{Disk: true, Binary: present})
		g.awaitReady()
		awaitLimit(10)

		t.Log("the rollback that the manual describes")
		ams.MustRun("limit", "origin", "10/s", "--wait")
		ams.MustRun("limit", "plain", "--unpin", "--wait")
		awaitLimit(10)
		replace(sin, old.binary)
		wantRefusal(ams, "pins are unknown to the version that runs on sin")
		byDisks(g, old.binary)
		awaitLimit(10)
		expectAdmitted(t, g.Fleet, "plain", "customer", 20, 15)
		expectAdmitted(t, g.Fleet, "strict", "customer", 40, 30)
	})
}

// The nodes' files have neither the exception, nor the conserved limit, nor the pins, so the nodes know of them
// only from the epoch.
func TestUpgradeKeepsVersion4OfTheEpoch(t *testing.T) {
	const limits = `key_limits:
  - {name: site, per: {client: true}, limit: 1/month, match: {except: {path: /open/*}}}
  - {name: cap, per: {client: true}, limit: 3/24h, burst: 3, conserved: true, match: {path: /open/capped}}
`
	since(t, v090, func(t *testing.T, old release) {
		for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				g := newSite(t, old.binary, withoutException)
				g.changeKeyLimits(limits)
				ams := g.Node("ams")
				for round, binary := range []string{present, old.binary} {
					visit := func(path string, client int) pageRequest {
						return pageRequest{path: path, client: fmt.Sprintf("192.0.%d.%d", round, client)}
					}
					ams.MustRun("limit", "site", "4/month", "--pin", "--wait")
					g.wantServed(visit("/open/capped", 1), 3)
					by(g, binary)
					g.wantRefused(visit("/open/capped", 1))
					g.wantServed(visit("/", 2), 4)
					g.wantRefused(visit("/", 2))
					g.wantServed(visit("/open/poll", 2), 6)

					ams.MustRun("limit", "site", "--unpin", "--wait")
					g.wantServed(visit("/", 3), 1)
					g.wantRefused(visit("/", 3))
				}
			})
		}
	})
}
