//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const slowWithCosts = listed + `
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3600/min}]
listeners:
  - {name: door, listen: "$LISTENER", budget: origin, check: {enabled: true, path: /check}, rules: [{match: {path: /big}, cost: 5}]}
`

func TestUpgradeAgreesOnSizesBesideAReleasedNode(t *testing.T) {
	old := lastRelease(t)
	f := fleet.New(t, slowWithCosts)
	ams, fra, sin := f.Node("ams"), f.Node("fra"), f.Node("sin")
	agree := func(period, cost int64) {
		t.Helper()
		f.Await(fmt.Sprintf("a period of %d s and a cost of %d", period, cost), func() bool {
			a, b, released := ams.Status(), fra.Status(), sin.Status()
			return a.Epoch.Active && b.Epoch == a.Epoch && released.Epoch == a.Epoch && a.Epoch.Version > 1 &&
				a.Budgets[0].PeriodSeconds == period && a.Budgets[0].LargestCost == cost &&
				b.Budgets[0].PeriodSeconds == period && b.Budgets[0].LargestCost == cost
		})
	}
	says := func(got string, want ...string) {
		t.Helper()
		for _, w := range want {
			if !strings.Contains(got, w) {
				t.Errorf("%q is missing in:\n%s", w, got)
			}
		}
	}

	// All three nodes must compute the same first configuration epoch, although one node's file has
	// a rule with a lower request cost.
	sin.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first})
	ams.Start(fleet.Options{Disk: true, Binary: present, Flags: first})
	cheaper := strings.Replace(slowWithCosts, "cost: 5", "cost: 2", 1)
	f.Config = cheaper
	fra.Start(fleet.Options{Disk: true, Binary: present, Flags: first})
	f.AwaitShared(ams, fra, sin)
	agree(60, 5)
	if differs := append(ams.Status().FileDiffers, fra.Status().FileDiffers...); len(differs) > 0 {
		t.Errorf("the files are said to differ: %v", differs)
	}

	// Each node raises the cost to that of its file once, in a tick after the epoch has become active.
	// Before that, the released node would undo the reload below. It sends a few packets in each tick.
	sent := func() float64 {
		packets, _ := sin.Metric("budget_gossip_sent_packets_total")
		return packets
	}
	atFirst := sent()
	f.Await("some ticks of the released node", func() bool { return sent() > atFirst+20 })

	// A reload lowers the cluster's request cost only if it happens at the node whose file had set
	// that cost.
	before := fra.Status().Epoch
	must(t, fra.Process().Signal(syscall.SIGHUP))
	f.Await("the reload", func() bool { return fra.Status().Reload.Succeeded == 1 })
	if after := fra.Status().Epoch; after != before {
		t.Errorf("an unchanged file made epoch %+v", after)
	}
	ams.Reload(cheaper)
	agree(60, 2)

	// Apply the same rate with a different period. A file without listeners leaves the listeners'
	// costs unchanged.
	perSecond := f.File("budgets: [{name: origin, limit: 60/s}]")
	says(fra.MustRun("apply", "--wait", "-f", perSecond), "period 1m0s -> 1s", "default burst 3s -> 1s")
	agree(0, 2)
	says(ams.MustRun("status"), "file differs", "period 1s in the cluster, 1m0s in the file")
	says(ams.MustRun("apply", "-f", perSecond), "nothing to change")

	says(fra.MustRun("apply", "--wait", "-f", f.File(strings.NewReplacer("$LISTENER", fra.Listener, "cost: 5", "cost: 9").Replace(slowWithCosts))), "largest cost 2 -> 9")
	agree(60, 9)
}
