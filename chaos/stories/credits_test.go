// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package stories

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/epoch"
)

func tenantCredits(span time.Duration) func(*epoch.Document) {
	return func(d *epoch.Document) { d.Budgets[0].Tenants[0].Fair.Credits = span }
}

// The lender pauses for 10 s in 50, and comes back at another node.
func TestATenantIsPaidBackAtAnyNode(t *testing.T) {
	for _, nodes := range []int{1, 4} {
		for span, want := range map[time.Duration]float64{0: 80, 5 * time.Minute: 100} {
			w := newTenantWorld(t, nodes, 200, tenantCredits(span))
			w.send("busy", 400, 0)
			w.sendTo("lender", 400, func() int {
				if s := int(w.Now / 1e9); s%50 < 40 {
					return (1 + s/50) % nodes
				}
				return -1
			})
			w.count(90)
			t.Log("nodes:", nodes, "credits:", span)
			w.expect(100, 0.04, map[string]float64{"lender": want, "busy": 200 - want})
		}
	}
}

func TestANewTenantHasNoCredits(t *testing.T) {
	w := newTenantWorld(t, 3, 200, tenantCredits(time.Hour))
	w.send("busy", 400, 0)
	w.count(30)
	w.send("new", 400, 1)
	w.expect(20, 0.03, map[string]float64{"new": 100, "busy": 100})
}

func TestNodesThatDisagreeAboutATenantsCreditsUseTheWholeClassSteadily(t *testing.T) {
	w := newTenantWorld(t, 3, 300, tenantCredits(time.Hour))
	w.send("busy", 300, 0, 1)
	w.send("lender", 1, 2)
	w.count(40)
	w.send("lender", 300, 1, 2)
	w.count(8)
	w.expect(10, 0.03, map[string]float64{"lender": 200, "busy": 100})
	w.Hosts[1].Kill()
	w.Hosts[1].Start(false)
	w.count(12)
	for range 6 {
		w.expect(4, 0.05, map[string]float64{"lender": 180, "busy": 120})
	}
}
