//go:build slow

package core

import (
	"bytes"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestSleepingBudgetsChangeNoShareMessageOrStoredState(t *testing.T) {
	t.Parallel()
	seeds := uint64(16)
	if !tier.Full() {
		seeds = 2
	}
	for seed := range seeds {
		sleeping, awake := newScenario(t, seed, false), newScenario(t, seed, true)
		asleep, all, sum := 0, 0, fnv.New64()
		for range 150 * time.Second / scenarioStep {
			got, want := sleeping.step(), awake.step()
			if !bytes.Equal(got, want) {
				t.Fatalf("seed %d differs at %v, after %s:\n got %q\nwant %q", seed, time.Duration(awake.now), awake.lastEvent, got, want)
			}
			sum.Write(got)
			for _, b := range sleeping.boxes {
				for _, budget := range b.core.Budgets() {
					all++
					if budget.Asleep() {
						asleep++
					}
				}
			}
		}
		t.Logf("seed %d: trace %x, budgets slept %d %% of the time", seed, sum.Sum64(), 100*asleep/all)
		if asleep == 0 {
			t.Errorf("seed %d: no budget slept, so nothing was compared", seed)
		}
	}
}

func newScenario(t *testing.T, seed uint64, neverSleep bool) *scenario {
	s := &scenario{random: rand.New(rand.NewPCG(seed, 0)), neverSleep: neverSleep}
	s.testNetwork = newTestNetwork(t, variedBudgets, func(c *Config) { c.Durable = true })
	loss := rand.New(rand.NewPCG(seed, 1))
	s.lost = func(from, to int, _ wire.Kind) bool {
		return s.now < max(s.cutOffTo[from], s.cutOffTo[to], s.pausedTo[to]) || loss.IntN(20) == 0
	}
	return s
}

// variedBudgets has small budgets of several kinds.
func variedBudgets() *epoch.Document {
	d := documentWith(3, 18)()
	for i := range d.Budgets {
		b := &d.Budgets[i]
		b.Spec.Budget = 120 * allocator.Unit
		b.Spec.Classes = slices.Clone(b.Spec.Classes)
		b.Revocable = i%2 == 0
		b.Spec.Classes[0].Reservation, b.Spec.Classes[1].Reservation = 90*allocator.Unit, 30*allocator.Unit
		switch i % 6 {
		case 1:
			b.Spec.Classes = b.Spec.Classes[:1]
			b.Spec.Classes[0].Reservation = b.Spec.Budget
		case 2:
			b.Tenants = []epoch.Tenants{{Class: "c00", Keys: 16, Fair: &epoch.Fair{}}}
		case 3:
			b.Tenants = []epoch.Tenants{{Class: "c00", Keys: 16, Rate: 5 * allocator.Unit}}
		case 4:
			b.Credits = time.Minute
		case 5:
			b.Burst = 100 * time.Millisecond
		}
	}
	return d
}
