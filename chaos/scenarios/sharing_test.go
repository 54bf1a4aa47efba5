package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

func fiveNodes() *epoch.Document { return testDocument(10_000, 55, 40, 45, 80, 30) }

// percent returns h's current share as a percentage of the budget.
func (h *host) percent() float64 { return 100 * float64(h.share()) / float64(h.w.limit) }

func (h *host) base() allocator.Rate {
	return h.Core.Epoch().Budgets[0].Base[h.Core.Position()]
}

// until runs until ok returns true, and returns how long that took. It fails the test after limit.
func (w *world) until(limit time.Duration, what string, ok func() bool) time.Duration {
	w.t.Helper()
	start := w.Now
	for w.Now-start < int64(limit) {
		if ok() {
			return time.Duration(w.Now - start)
		}
		w.run(5 * time.Millisecond)
	}
	for _, h := range w.hosts {
		w.t.Logf("%s: up %v, share %.2f %% of the budget, dropped %v", h.Name, h.Up, h.percent(), h.drops)
	}
	w.t.Fatalf("not within %s: %s", limit, what)
	return 0
}

func TestANodeWithAllTheDemandEnforcesTheWholeBudget(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, fiveNodes)
	w.start()
	w.hosts[2].load[1] = 20_000
	w.run(5 * time.Second)
	if got := w.hosts[2].percent(); got < 99.5 {
		t.Errorf("share of the only busy node is %.2f %% of the budget, want at least 99.5", got)
	}
}

func TestADemandStepIsServedWithinTwoTicks(t *testing.T) {
	t.Parallel()
	for seed := range seeds(8) {
		w := newWorld(t, seed, fiveNodes)
		w.start()
		for _, h := range w.hosts {
			h.load[0], h.load[1] = 300, 200
		}
		w.run(10 * time.Second)
		busy := w.hosts[seed%5]
		busy.load[1] = 30_000
		// The four other nodes keep 200/s each for the low class, and the high class's demand. That is
		// 300/s. A node that refills its bucket after the busy one has fetched from it may add half of the
		// rest of its base.
		target := func() allocator.Rate {
			left := w.limit
			for _, h := range w.hosts {
				if h != busy {
					b := h.Core.Budgets()[0]
					left -= min(b.Demand[0], (b.Supplies[0].Base+300*allocator.Unit)/2) + 200*allocator.Unit
				}
			}
			return left
		}
		took := w.until(time.Second, "99 % of the new target", func() bool { return busy.share() >= target()*99/100 })
		t.Logf("99 %% of the new target after %s", took)
		if took > 2*testTick {
			t.Errorf("seed %d: took %s, want at most two ticks", seed, took)
		}
		w.until(3*time.Second, "the end of the refills", func() bool { return busy.share() >= (w.limit-4*500*allocator.Unit)*99/100 })
	}
}

func TestANodeThatNeverSawAPeerSpendsItsBaseOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, fiveNodes)
	for _, h := range w.hosts {
		h.cut = true
		h.load[0], h.load[1] = 10_000, 10_000
	}
	w.start()
	w.run(5 * time.Second)
	for _, h := range w.hosts {
		if h.share() != h.base() {
			t.Errorf("%s enforces %d, want its base %d", h.Name, h.share(), h.base())
		}
	}
	if w.peak != w.limit {
		t.Errorf("cold-start shares add up to %d, want exactly the budget %d", w.peak, w.limit)
	}
}

func TestTheKillSwitchReturnsANodeToItsBase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 10, fiveNodes)
	w.start()
	w.hosts[0].load[0] = 20_000
	w.run(3 * time.Second)
	frozen := w.hosts[0]
	frozen.Core.Freeze(w.Now, uint64(w.Now/1e6), true)
	if frozen.share() > frozen.base() {
		t.Errorf("frozen, it still enforces %d over its base %d", frozen.share(), frozen.base())
	}
	w.hosts[1].load[0] = 20_000
	w.run(5 * time.Second)
	if frozen.share() != frozen.base() {
		t.Errorf("frozen, it enforces %d, want its base %d", frozen.share(), frozen.base())
	}
	frozen.Core.Freeze(w.Now, uint64(w.Now/1e6), false)
	w.hosts[1].load[0] = 0
	w.until(2*time.Second, "unfrozen, it borrows again", func() bool { return frozen.percent() >= 99 })
}

func TestALeavingNodeHandsBackAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 11, fiveNodes)
	w.start()
	w.hosts[0].load[0] = 20_000
	w.run(3 * time.Second)
	w.hosts[1].load[0] = 20_000
	w.hosts[0].load[0] = 0
	w.hosts[0].Core.Leave(w.Now, uint64(w.Now/1e6))
	took := w.until(time.Second, "another node gets what the leaver had borrowed", func() bool { return w.hosts[1].percent() >= 70 })
	t.Logf("after %s", took)
}

func TestAQuietClassThatWakesGetsItsReservationBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 13, fiveNodes)
	w.start()
	for _, h := range w.hosts {
		h.load[1] = 20_000
	}
	w.run(5 * time.Second)
	for _, h := range w.hosts {
		h.load[0] = 20_000
	}
	classes := make([]allocator.Rate, 2)
	w.until(3*time.Second+testTick, "the waking class has its reservation", func() bool {
		var sum allocator.Rate
		for _, h := range w.hosts {
			h.Core.Budgets()[0].Limiter.Schedule().Share(w.Now, classes)
			sum += classes[0]
		}
		return sum >= w.limit*6/10*99/100
	})
}

func TestViewsAgreeUnderNoiseAndDelayAndDisagreeWhenRowsAreMissing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 17, fiveNodes)
	w.delay = 60 * time.Millisecond
	w.jitter = 40 * time.Millisecond
	w.poisson = true
	w.start()
	for _, h := range w.hosts {
		h.load[0], h.load[1] = 900, 1500
	}
	w.run(10 * time.Second)
	agreeing := func() (n int) {
		for _, h := range w.hosts {
			for _, peer := range w.hosts {
				if id := h.id(peer.Name); h != peer && h.Core.Agrees(w.Now, id) {
					n++
				}
			}
		}
		return n
	}
	if got := agreeing(); got != 20 {
		t.Errorf("%d of 20 pairs agree under noisy demand, want all", got)
	}
	// n1 stops receiving n0's rows, even through relays.
	w.lost = func(from, to *host) bool { return to == w.hosts[1] && from.Name == "n0" }
	w.run(7 * time.Second)
	id := w.hosts[2].id("n1")
	if w.hosts[2].Core.Agrees(w.Now, id) {
		t.Error("n1 allocates without n0's rows, and n2 does not notice")
	}
}

func TestNoiseCostsHardlyMoreRowsThanTicks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 18, fiveNodes)
	w.poisson = true
	w.start()
	for _, h := range w.hosts {
		h.load[0], h.load[1] = 600, 3000
	}
	w.run(10 * time.Second)
	for _, h := range w.hosts {
		h.published = 0
	}
	w.run(20 * time.Second)
	for _, h := range w.hosts {
		if ticks := 100; h.published > ticks*11/10 {
			t.Errorf("%s published %d rows in %d ticks of steady, noisy demand", h.Name, h.published, ticks)
		}
	}
}

// manyBudgets returns a configuration with n copies of the usual budget.
func manyBudgets(n int) func() *epoch.Document {
	return func() *epoch.Document {
		d := fiveNodes()
		one := d.Budgets[0]
		d.Budgets = nil
		for i := range n {
			one.Name = fmt.Sprintf("budget-%03d", i)
			d.Budgets = append(d.Budgets, one)
		}
		return d
	}
}
