//go:build !race

package scenarios

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// slowFairWorld returns three nodes that share a limit of perMinute requests per minute. A lower
// limit gets a longer gossip tick, so that every limit costs about the same CPU time to simulate.
func slowFairWorld(t *testing.T, seed uint64, perMinute int64) *tenantWorld {
	s := engine.DefaultSetup(seed, 1+perMinute/60, engine.Matrix(3, func(int, int) int64 { return 30e6 }))
	s.Tick = max(s.Tick, min(time.Minute/time.Duration(4*perMinute), 5*time.Second))
	s.Classes = 1
	s.RequestInterval = time.Minute
	s.Term = 15 * s.Tick
	s.TimerMin = s.Tick / 4
	s.Amend = func(d *epoch.Document) {
		b, rate := &d.Budgets[0], allocator.Rate(perMinute)*allocator.Unit/60
		b.Spec.Budget, b.Spec.Classes[0].Reservation = rate, rate
		b.Tenants = []epoch.Tenants{{Class: "c0", Keys: 100, Fair: &epoch.Fair{}}}
	}
	w := &tenantWorld{World: engine.New(s), t: t, random: rand.New(rand.NewPCG(seed, 2)), asked: map[string]float64{}, got: map[string]float64{}}
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = epoch.Sizes{"b0": {Period: time.Minute}}.Raised(c.File.Sizes) }
	}
	w.Start()
	return w
}

func TestASmallTenantPassesAtAnyNodeOfASlowBudget(t *testing.T) {
	for seed, perMinute := range []int64{60, 1, 6, 20, 200, 600} {
		if !tier.Full() && seed > 0 {
			break
		}
		t.Run(fmt.Sprint(perMinute, " a minute"), func(t *testing.T) {
			w, rate := slowFairWorld(t, uint64(seed), perMinute), float64(perMinute)/60
			w.send("greedy", 3*rate, 0)
			w.send("apart", rate*(0.05+0.1*w.random.Float64()), 1)
			w.send("spread", rate*(0.02+0.03*w.random.Float64()), 0, 1, 2)
			w.count(time.Duration(10 + 80/rate))
			used := w.count(time.Duration(600/rate)) / 600
			apart, spread := w.got["apart"]/w.asked["apart"], w.got["spread"]/w.asked["spread"]
			// The two lightly loaded nodes each report 0.001/s, the smallest demand that a gossip
			// row can encode.
			least := 0.94 - 2*0.001/rate
			t.Logf("small tenants: %.3f and %.3f admitted; %.3f of the limit used", apart, spread, used)
			if min(apart, spread) < 0.95 || used < least {
				t.Errorf("want 0.95 admitted and %.2f used", least)
			}
		})
	}
}
