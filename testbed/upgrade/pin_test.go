//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"
)

const withoutException = "key_limits: [{name: site, per: {client: true}, limit: 1/month}]\n"

// version4Limits has every field that needs version 4 of the epoch.
const version4Limits = `key_limits:
  - {name: site, per: {client: true}, limit: 1/month, match: {except: {path: /open/*}}}
  - {name: cap, per: {client: true}, limit: 3/24h, burst: 3, conserved: true, match: {path: /open/capped}}
`

// The nodes' files have neither the exception, nor the conserved limit, nor the pins, so the nodes know of them
// only from the epoch.
func TestUpgradeKeepsVersion4OfTheEpoch(t *testing.T) {
	old := lastRelease(t)
	for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newSite(t, old.binary, withoutException)
			g.changeKeyLimits(version4Limits)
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
}

func TestARollingUpgradeAndItsRollbackLoseNoPin(t *testing.T) {
	old := lastRelease(t)
	s := newShop(t, old, noProgram, "api=40/s, web=40/s")
	wantPins := func(want string) {
		t.Helper()
		for _, n := range s.Running() {
			var pins []string
			for _, p := range n.Status().Pins {
				pins = append(pins, p.Name+"="+p.Value)
			}
			if got := strings.Join(pins, " "); got != want {
				t.Fatalf("%s, version %s, has the pins %q, want %q", n.Name, n.Status().Version, got, want)
			}
		}
	}
	s.operate("a", "subak limit web 5/s --pin && subak limit api 10/s --pin")
	for _, s.version = range []release{thisTree, old} {
		for i, name := range abc {
			s.deploy(noProgram, "api=40/s, web=40/s", name)
			wantPins("api=10/s web=5/s")
			neighbour := abc[(i+1)%len(abc)]
			for _, at := range [][2]string{{name, neighbour}, {neighbour, name}} {
				s.operate(at[0], "subak limit api --unpin")
				wantPins("web=5/s")
				s.operate(at[1], "subak limit api 10/s --pin")
				wantPins("api=10/s web=5/s")
			}
		}
	}
	s.expectRateToStay("api", 10, abc...)
}
