// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"testing"

	"github.com/subak-io/subak/enforce/tenant"
)

// atOnce sends n requests of a tenant at one instant, and returns how many are admitted.
func (g *harness) atOnce(name string, n int) (admitted float64) {
	for range n {
		if g.l.DecideRequest(g.now, new(requestOf(name, 1)), nil).OK {
			admitted++
		}
	}
	return admitted
}

// filledClass returns a harness whose fair class has a full bucket.
func filledClass(t *testing.T, rate int64) *harness {
	g := newHarness(t, fairClass(tenant.FairConfig{}), perSecond(rate))
	g.now = 10_000 * ms
	return g
}

func TestFairNewFloodLeavesTokensForASmallTenant(t *testing.T) {
	for _, rate := range []int64{5, 8, 12, 20} {
		for _, earlier := range []int{0, 1, 30} { // the small tenant is new, known, or the most-served one
			g := filledClass(t, rate)
			for range earlier {
				g.atOnce("small", 1)
				g.now += 1000 * ms
			}
			g.between("requests of the flood", g.atOnce("flood", 30), float64((rate-1)/2), float64(rate-2))
			g.now += 200 * ms
			g.atOnce("flood", 30)
			g.between("requests of the small tenant", g.atOnce("small", 1), 1, 1)
		}
	}
}

func TestFairLagBuildsUpBeforeTheFirstRefusal(t *testing.T) {
	g := filledClass(t, 20)
	for g.atOnce("flood", 1) == 1 {
		g.now += 40 * ms
	}
	g.between("requests of the small tenant", g.atOnce("small", 4), 4, 4)
}
