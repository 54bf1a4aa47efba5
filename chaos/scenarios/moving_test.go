// These tests run on one goroutine, so the race detector would only slow them down.
//go:build slow && !race

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Tenant x shares 500/s with four tenants that stay at nodes 0 to 3, so its fair share is 100/s.
func TestATenantThatMovesKeepsMostOfItsPart(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range sample([]struct {
		nodes       int
		stay, sends time.Duration // how long x stays at each node, and how long it sends there
		rate, least float64
	}{
		{10, 1000 * ms, 1000 * ms, 1000, 0.65},
		{10, 1000 * ms, 1000 * ms, 150, 0.65},
		{10, 1000 * ms, 1000 * ms, 50, 0.6},
		{5, 1000 * ms, 1000 * ms, 1000, 0.7},
		{2, 1000 * ms, 1000 * ms, 1000, 0.9},
		{10, 300 * ms, 300 * ms, 1000, 0.4},
		{5, 100 * ms, 100 * ms, 1000, 0.9},
		{5, 3000 * ms, 3000 * ms, 1000, 0.85},
		{5, 10000 * ms, 10000 * ms, 1000, 0.9},
		{3, 333 * ms, 30 * ms, 2000, 0.75},
		{3, 1000 * ms, 30 * ms, 2000, 0.75},
	}) {
		w := newTenantWorld(t, max(c.nodes, 4), 500, nil)
		for i := range 4 {
			w.send(fmt.Sprint(i), 200, i)
		}
		w.sendTo("x", c.rate, func() int {
			if time.Duration(w.Now)%c.stay >= c.sends {
				return -1
			}
			return int(time.Duration(w.Now)/c.stay) % c.nodes
		})
		w.count(15)
		sum, part := w.count(30), 100.0*30
		gain, others := w.got["x"]/min(part, w.asked["x"]), (sum-w.got["x"])/4/part
		worst := min(w.got["0"], w.got["1"], w.got["2"], w.got["3"]) / part
		t.Logf("%v/s for %v of %v at each of %d nodes: it gets %.3f, the others %.3f, the worst of them %.3f",
			c.rate, c.sends, c.stay, c.nodes, gain, others, worst)
		if gain < c.least || gain > 1.05 || others < 0.95 || worst < 0.9 {
			t.Errorf("want %v to 1.05, 0.95 and 0.9", c.least)
		}
	}
}

func TestTenantsWithOtherNodesYieldCapacityUnderACap(t *testing.T) {
	w := newTenantWorld(t, 3, 1000, func(d *epoch.Document) {
		d.Budgets[0].Spec.Caps = [][]allocator.Rate{{250 * allocator.Unit, -1, -1}}
	})
	w.send("bound", 400, 0)
	for i := range 4 {
		w.send(fmt.Sprint(i), 200, 0, 1, 2)
	}
	w.count(25)
	w.expect(30, 0.04, map[string]float64{"bound": 200, "0": 200, "3": 200})
}

func TestWhatATenantAsksBeyondItsLimitBringsItsNodeNoShare(t *testing.T) {
	w := newTenantWorld(t, 2, 210, limitAcme(10))
	w.send("acme", 200, 0)
	w.send("beside", 200, 0)
	w.send("apart", 200, 1)
	w.count(12)
	w.expect(20, 0.03, map[string]float64{"beside": 100, "apart": 100})
}
