//go:build upgrade

package upgrade

import (
	"fmt"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// rollThrough upgrades the nodes of a release one by one, and then rolls them back. It calls check after each
// restart, so with one, two and three nodes of either version.
func (g *gateway) rollThrough(old release, check func(step int)) {
	g.t.Helper()
	all := g.Running()
	for round, binary := range []string{present, old.binary} {
		for i, n := range all {
			g.stop(n)
			n.Start(fleet.Options{Disk: true, Binary: binary})
			g.awaitReady()
			g.t.Logf("%s now runs %s", n.Name, n.Status().Version)
			check(round*len(all) + i)
		}
	}
}

// The release counts slots only with peers that announce that they can. If the nodes of this tree did not, the two
// versions would disagree on the owner of a key, and each would grant its slot.
func TestUpgradeAndRollbackGrantASingleSlotOnce(t *testing.T) {
	const keys = 24 // so that each node owns some
	old := lastRelease(t)
	g := newLimitAPI(t, old.binary)
	all := g.Running()
	take := func(n *fleet.Node, key int) decision {
		return decide(t, n, "limit", `"name": "export", "key": "k%d", "ttl": "1h"`, key)
	}
	wantHeld := func(key int) {
		t.Helper()
		for _, n := range all {
			if d := take(n, key); d.Allowed || d.Cause != "concurrent" {
				t.Fatalf("beside the held slot of k%d, %s, version %s, responds with %+v", key, n.Name, n.Status().Version, d)
			}
		}
	}
	holds := make([]string, keys)
	hold := func(key int, n *fleet.Node) {
		t.Helper()
		d := take(n, key)
		if !d.Allowed {
			t.Fatalf("%s, version %s, refuses the free slot of k%d: %+v", n.Name, n.Status().Version, key, d)
		}
		holds[key] = d.Hold
		wantHeld(key)
	}
	for key := range keys {
		hold(key, all[key%nodes])
	}
	g.rollThrough(old, func(step int) {
		for key := range keys {
			wantHeld(key)
			if !decide(t, all[(key+step)%nodes], "settle", `"hold": %q`, holds[key]).Open {
				t.Fatalf("the hold of k%d is lost", key)
			}
			hold(key, all[key/nodes%nodes])
		}
	})
}

func TestUpgradeAndRollbackKeepEveryCountPinAndBillAtEachStep(t *testing.T) {
	old := lastRelease(t)
	g := newGateway(t, listed)
	g.fill(old)
	ams := g.Node("ams")
	ams.MustRun("limit", "origin", "900/s", "--pin", "--wait")
	ams.MustRun("limit", "tokens", "90M tokens/min", "--pin", "--wait")
	pins := ams.Status().Pins
	if len(pins) != 2 {
		t.Fatalf("the pins are %+v, want two", pins)
	}
	g.rollThrough(old, func(int) {
		g.checkState()
		g.spend()
		g.checkState()
		for _, n := range g.Running() {
			if s := n.Status(); !slices.Equal(s.Pins, pins) || s.Budgets[0].Limit != 900 {
				t.Fatalf("%s, version %s, has a limit of %v and the pins %+v, want 900 and %+v", n.Name, s.Version, s.Budgets[0].Limit, s.Pins, pins)
			}
		}
	})
}

// Without key limits, the nodes exchange none of the messages that show which release a peer runs. They must
// still accept each other, and each other's changes and pins.
func TestUpgradeAndRollbackOfAClusterWithOnlyBudgets(t *testing.T) {
	old := lastRelease(t)
	g := startTwoBudgets(t, old.binary)
	all := g.Running()
	g.rollThrough(old, func(step int) {
		for i, n := range all {
			pinned, set := 900-30*step-3*i, 290-10*step-i
			n.MustRun("limit", "first", fmt.Sprint(pinned, "/s"), "--pin", "--wait")
			n.MustRun("limit", "second", fmt.Sprint(set, "/s"), "--wait")
			awaitLimits(g.Fleet, float64(pinned), float64(set))
		}
		g.AwaitAgreement()
		g.AwaitShared(all...)
		for _, n := range all {
			s := n.Status()
			if len(s.Pins) != 1 || len(s.Alarms) > 0 || slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.Refused != "" }) {
				t.Fatalf("%s, version %s, has the pins %+v, the alarms %+v and the members %+v", n.Name, s.Version, s.Pins, s.Alarms, s.Members)
			}
		}
	})
}
