//go:build slow

package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestASmallBudgetCanBeHeldWholeByOneOfManyNodes(t *testing.T) {
	t.Parallel()
	weights := make([]int64, 20)
	for i := range weights {
		weights[i] = 1
	}
	w := newWorld(t, 12, func() *epoch.Document { return testDocument(5, weights...) })
	w.start()
	busy := w.hosts[7]
	busy.load[0] = 8
	w.run(30 * time.Second)
	if got := busy.percent(); got < 90 {
		t.Errorf("with all traffic of a 5/s budget it enforces %.1f %%, want at least 90", got)
	}
}

func TestSmallSharesTriggerNoRowsBetweenTicks(t *testing.T) {
	t.Parallel()
	weights := make([]int64, 22)
	for i := range weights {
		weights[i] = 1
	}
	w := newWorld(t, 19, func() *epoch.Document { return testDocument(1100, weights...) })
	w.delay, w.jitter = 50*time.Millisecond, 10*time.Millisecond
	w.start()
	for _, h := range w.hosts {
		h.load[0], h.load[1] = 15, 15 // three requests per tick
	}
	w.hosts[0].load[1] = 2000 // so that all other nodes lend
	w.run(10 * time.Second)
	for _, h := range w.hosts {
		h.published = 0
	}
	w.run(10 * time.Second)
	rows := 0
	for _, h := range w.hosts {
		rows += h.published
	}
	if ticks := 50 * len(w.hosts); rows > ticks*3/2 {
		t.Errorf("%d rows in %d ticks of %d nodes: the rows trigger further rows", rows, ticks, len(w.hosts))
	}
	if got := w.hosts[0].percent(); got < 30 {
		t.Errorf("the busy node enforces %.1f %%, want all that is left", got)
	}
}

func TestDemandThatMovesAroundForAMinuteIsServedAsFastAsAtFirst(t *testing.T) {
	t.Parallel()
	for seed := range seeds(4) {
		w := newWorld(t, 40+seed, fiveNodes)
		w.jitter, w.poisson = 2*time.Millisecond, seed%2 == 1
		w.start()
		w.run(2 * time.Second)
		for step := range 60 {
			busy := w.hosts[w.rng.IntN(5)]
			busy.load[1] = 20_000
			took := w.until(5*time.Second, "99 % of the budget at the busy node", func() bool { return busy.percent() >= 99 })
			if took > 2*testTick {
				t.Errorf("seed %d, step %d: %s took %s, want at most two ticks", 40+seed, step, busy.Name, took)
			}
			w.run(time.Duration(w.rng.IntN(1500)) * time.Millisecond)
			busy.load[1] = 0
			w.run(time.Duration(w.rng.IntN(1500)) * time.Millisecond)
		}
	}
}

func TestMoreBudgetsThanFitOneDatagramAreShared(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 30, manyBudgets(200))
	w.start()
	w.run(time.Second) // by now all base shares of all budgets are in force
	busy := w.hosts[2]
	largest, deltas := 0, 0
	w.hosts[0].seen = func(packet []byte) {
		largest = max(largest, len(packet))
		if h, err := wire.Peek(packet); err == nil && h.Kind == wire.KindDelta {
			deltas++
		}
	}
	wanted := []int{0, 99, 199}
	flood := func() {
		for _, b := range wanted {
			for range 100 {
				busy.Core.Budgets()[b].Limiter.Decide(w.Now, 1, 1)
			}
		}
	}
	for range 200 {
		flood()
		w.run(5 * time.Millisecond)
	}
	for _, b := range wanted {
		share := busy.Core.Budgets()[b].Limiter.Schedule().Share(w.Now, make([]allocator.Rate, 2))
		if share < w.limit*995/1000 {
			t.Errorf("budget %d: the only busy node enforces %d of %d", b, share, w.limit)
		}
	}
	for _, h := range w.hosts {
		if n := h.drops["row-too_large"]; n > 0 {
			t.Errorf("%s: %d rows did not fit", h.Name, n)
		}
	}
	if largest > wire.MaxDelta {
		t.Errorf("a packet has %d bytes, although few budgets change", largest)
	}
	if deltas == 0 {
		t.Error("no row went as a delta, so the test's precondition does not hold")
	}
	busy.Kill()
	busy.Start(false)
	w.until(4*time.Second, "after a restart every budget is served", func() bool {
		for b := range busy.Core.Budgets() {
			if busy.Core.Budgets()[b].Limiter.Schedule().Share(w.Now, make([]allocator.Rate, 2)) == 0 {
				return false
			}
		}
		return true
	})
}
