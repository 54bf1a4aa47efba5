//go:build slow

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func TestFiveTenantsOverFiveNodesGetAFifthEach(t *testing.T) {
	for _, repeats := range []bool{false, true} {
		w := newTenantWorld(t, 5, 1000, nil)
		w.repeats = repeats
		w.sendUnevenly(200)
		w.count(30)
		ratios := w.expect(60, 0.01, map[string]float64{"a": 200, "b": 200, "c": 200, "d": 200, "e": 200})
		t.Attr("row", fmt.Sprintf("Five tenants are spread unevenly over five nodes (repeats: %v) | %s", repeats, ratios))
	}
}

func TestWeightsCountOverAllNodes(t *testing.T) {
	w := newTenantWorld(t, 5, 1000, func(d *epoch.Document) {
		d.Budgets[0].Tenants[0].Fair.Named = []epoch.NamedTenant{{Name: "a", Weight: 2000}, {Name: "b", Weight: 4000}, {Name: "d", Weight: 2000}}
	})
	w.sendUnevenly(200)
	w.count(30)
	ratios := w.expect(60, 0.01, map[string]float64{"a": 200, "b": 400, "c": 100, "d": 200, "e": 100})
	t.Attr("row", "Five tenants with different weights are spread unevenly over five nodes | "+ratios)
}

func TestTenPlacesGainNothing(t *testing.T) {
	all := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	for _, c := range []struct {
		name string
		run  func(*tenantWorld)
	}{
		{"floods ten nodes", func(w *tenantWorld) { w.send("x", 400, all...) }},
		{"spreads twice its share over ten nodes", func(w *tenantWorld) { w.send("x", 40, all...) }},
		{"floods ten nodes every other second", func(w *tenantWorld) { w.pulse("x", time.Second, 2*time.Second) }},
		{"floods another node every second", func(w *tenantWorld) { w.sendTo("x", 2000, func() int { return int(w.Now / 1e9 % 10) }) }},
	} {
		w := newTenantWorld(t, 10, 1000, nil)
		for i := range 4 {
			w.send(fmt.Sprint(i), 400, i)
		}
		c.run(w)
		w.count(30)
		sum := w.count(20)
		gain, others := w.got["x"]/20/200, (sum-w.got["x"])/20/800
		t.Logf("%s: gain %.3f, the others get %.3f of their parts", c.name, gain, others)
		t.Attr("row", fmt.Sprintf("One of five tenants %s | %.3f", c.name, gain))
		if gain > 1.05 || others < 0.95 {
			t.Fail()
		}
	}
}

// At each node, sixty other tenants send more than tenant x. Gossip rows list only the heaviest
// tenants, so not every row reports x.
func TestATenantCannotHideBelowTheHeaviest(t *testing.T) {
	w := newTenantWorld(t, 5, 1505, nil)
	for i := range 300 {
		w.send(fmt.Sprint(i), 20, i%5)
	}
	w.send("x", 5, 0, 1, 2, 3, 4)
	w.count(15)
	ratios := w.expect(30, 0.05, map[string]float64{"x": 5})
	t.Attr("row", "One of 301 tenants calls five nodes, and is the smallest tenant at each | "+ratios)
}

func TestSixtyRequestsAMinuteAreSharedToo(t *testing.T) {
	w := newTenantWorld(t, 3, 1, nil)
	w.send("spread", 2, 0, 1, 2)
	w.send("b", 1, 0)
	w.send("c", 1, 0)
	w.count(120)
	ratios := w.expect(600, 0.05, map[string]float64{"spread": 1.0 / 3, "b": 1.0 / 3, "c": 1.0 / 3})
	t.Attr("row", "Three tenants share 60/min over three nodes | "+ratios)
}

func TestATenantsLimitMovesWithItAndHoldsWhateverFails(t *testing.T) {
	w := newTenantWorld(t, 5, 1000, limitAcme(100))
	w.send("acme", 300, 0)
	w.send("other", 1200, 1)
	w.count(12)
	w.expect(20, 0.03, map[string]float64{"acme": 100, "other": 900})
	w.send("acme", 150, 1, 2, 3, 4)
	for range 15 {
		w.disturb()
		w.count(4)
		if w.got["acme"] > 100*(4+1) {
			t.Fatalf("acme got %v in 4 s", w.got["acme"])
		}
	}
	w.Net.Cut = nil
	w.count(10)
	w.expect(20, 0.03, map[string]float64{"acme": 100, "other": 900})
}
