package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestACutOffNodeFallsToItsBaseAndComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, fiveNodes)
	w.start()
	busy := w.hosts[0]
	busy.load[0] = 20_000
	w.run(5 * time.Second)
	busy.cut = true
	w.run(2500 * time.Millisecond)
	if busy.percent() < 90 {
		t.Errorf("share fell to %.1f %% of the budget before the loans' term", busy.percent())
	}
	w.run(time.Second)
	if busy.share() != busy.base() {
		t.Errorf("cut off for longer than a term it enforces %d, want its base %d", busy.share(), busy.base())
	}
	w.run(30 * time.Second)
	busy.cut = false
	took := w.until(2*time.Second, "99 % of the budget after the cut healed", func() bool { return busy.percent() >= 99 })
	t.Logf("healed in %s", took)
}

func TestAKilledNodeStrandsItsBaseOnlyAndTakesItBackAfterQuarantine(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, fiveNodes)
	w.start()
	for _, h := range w.hosts {
		h.load[0], h.load[1] = 3000, 3000
	}
	w.run(5 * time.Second)
	victim := w.hosts[3]
	base := victim.base()
	victim.Kill()
	w.run(5 * time.Second)
	var rest allocator.Rate
	for _, h := range w.hosts {
		if h.Up {
			rest += h.share()
		}
	}
	if want := w.limit - base; rest < want*999/1000 {
		t.Errorf("the others enforce %d, want all but the dead node's base: %d", rest, want)
	}
	victim.Start(false)
	if victim.share() != 0 {
		t.Errorf("the restarted node enforces %d before any peer vouched for it, want 0", victim.share())
	}
	took := w.until(4*time.Second, "the restarted node serves its base again", func() bool { return victim.share() >= base*99/100 })
	t.Logf("base back %s after the restart", took)
}

func TestABootstrapFlagForgottenOnARestartBreaksNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 23, fiveNodes)
	for _, h := range w.hosts {
		h.Durable = false
	}
	w.start()
	lender := w.hosts[3]
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	if lender.share() > lender.base()/10 {
		t.Fatalf("the lender still enforces %d of its base %d: nothing was lent", lender.share(), lender.base())
	}
	lender.Kill()
	lender.Start(true) // the node has no disk, and --bootstrap is still in its unit file
	w.run(2900 * time.Millisecond)
	if lender.share() != 0 {
		t.Errorf("it enforces %d while loans of its previous incarnation may run, want 0", lender.share())
	}
	took := w.until(2*time.Second, "it lends its base again", func() bool { return w.hosts[0].percent() >= 99 })
	t.Logf("%s after the quarantine", took)
}

func TestANodeRestartedWithoutStateServesFromLoans(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 6, fiveNodes)
	for _, h := range w.hosts {
		h.Durable = false
	}
	w.start()
	w.run(2 * time.Second)
	victim := w.hosts[1]
	victim.Kill()
	w.run(time.Second)
	victim.Start(false)
	victim.load[0] = 2000
	own := func() allocator.Rate {
		steps := victim.Core.Ledger().Steps(w.Now, 0, nil)
		return steps[len(steps)-1].Rate
	}
	w.until(2*time.Second, "it borrows what it needs", func() bool { return victim.share() >= 1900*allocator.Unit })
	if own() != 0 {
		t.Errorf("own part is %d in quarantine, want 0", own())
	}
	w.until(4*time.Second, "all others vouch for the epoch, and it has its base again", func() bool { return own() > 0 })
}

func TestNodesWithOtherBudgetsAreRefusedInBothDirections(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 7, fiveNodes)
	w.start()
	w.run(2 * time.Second)
	before := make([]allocator.Rate, len(w.hosts))
	for i, h := range w.hosts {
		before[i] = h.share()
	}
	// Start a node with a different limit, but with the same cluster name and key.
	stranger := newWorld(t, 8, func() *epoch.Document { return testDocument(99_999, 55, 40, 45, 80, 30) })
	stranger.start()
	stranger.hosts[0].load[0] = 99_999
	var packets [][]byte
	stranger.hosts[1].seen = func(p []byte) { packets = append(packets, p) }
	stranger.run(2 * time.Second)
	if len(packets) == 0 {
		t.Fatal("the stranger said nothing")
	}
	for _, p := range packets {
		w.hosts[0].Core.Receive(w.Now, "n0", p)
	}
	if got := w.hosts[0].drops["foreign_root"]; got != len(packets) {
		t.Errorf("%d of %d packets of another budget set were refused as foreign", got, len(packets))
	}
	w.run(time.Second)
	for i, h := range w.hosts {
		if h.share() != before[i] {
			t.Errorf("%s moved from %d to %d", h.Name, before[i], h.share())
		}
	}
}

func TestANodeSupersedesARowWithItsNameAndAFutureIncarnation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 15, fiveNodes)
	w.start()
	w.hosts[0].load[0] = 20_000
	w.run(3 * time.Second)
	// Forge a gossip row of n0 with an incarnation and a sequence number far ahead of the real
	// ones, as a bug or a restored snapshot might produce.
	forger := newWorld(t, 16, fiveNodes)
	forger.Now = w.Now + int64(30*365*24*time.Hour)
	forger.start()
	forger.lost = func(from, _ *host) bool { return from.Name != "n0" }
	forger.run(testTick)
	var rows [][]byte
	forger.hosts[1].seen = func(p []byte) { rows = append(rows, p) }
	forger.run(4 * time.Second) // long enough for the forging node to publish a row with its acknowledgement vector
	for _, row := range rows {
		w.hosts[2].Core.Receive(w.Now, "n3", row)
	}
	w.until(10*time.Second, "the owner's real entry prevails and it has the budget again", func() bool {
		return w.hosts[0].drops["own-name-higher"] > 0 && w.hosts[0].percent() >= 99
	})
}

func TestAShareHoldsThroughLostGossip(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 14, fiveNodes)
	w.start()
	w.hosts[0].load[0] = 6000
	for _, h := range w.hosts[1:] {
		h.load[0] = 500
	}
	w.run(5 * time.Second)
	before := w.hosts[0].share()
	w.loss = 0.3
	low := before
	w.during = func() { low = min(low, w.hosts[0].share()) }
	w.run(60 * time.Second)
	if low < before*9/10 {
		t.Errorf("at 30 %% loss the share fell from %d to %d, more than 10 %%", before, low)
	}
}

func TestFaultsOfAllKindsNeverBreakTheBudget(t *testing.T) {
	t.Parallel()
	for seed := range seeds(6) {
		w := newWorld(t, 100+seed, fiveNodes)
		w.delay, w.jitter = 20*time.Millisecond, 300*time.Millisecond
		w.start()
		bit := map[string]bool{}
		w.hosts[0].load[0], w.hosts[1].load[1] = 15_000, 15_000
		w.run(3 * time.Second)
		for range 60 {
			h := w.hosts[w.rng.IntN(len(w.hosts))]
			switch w.rng.IntN(6) {
			case 0:
				h.load[w.rng.IntN(2)] = float64(w.rng.IntN(20_000))
			case 1:
				h.cut = !h.cut
				bit["cut"] = true
			case 2:
				w.loss = float64(w.rng.IntN(60)) / 100
			case 3:
				if h.Up {
					h.Kill()
					bit["killed"] = true
				}
			case 4:
				if !h.Up {
					h.Start(false)
					bit["restarted"] = true
				}
			case 5:
				if h.Up {
					h.Core.Freeze(w.Now, uint64(w.Now/1e6)+1, w.rng.IntN(2) == 0)
				}
			}
			for _, h := range w.hosts {
				if h.Up && h.share() > h.base() {
					bit["borrowed"] = true
				}
			}
			w.run(time.Duration(w.rng.IntN(1500)) * time.Millisecond)
		}
		for _, want := range []string{"cut", "killed", "restarted", "borrowed"} {
			if !bit[want] {
				t.Errorf("seed %d: nothing was ever %s, so the test's precondition does not hold", 100+seed, want)
			}
		}
	}
}

func TestAClusterThatLostPowerServesTheWholeBudgetAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 21, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	for _, h := range w.hosts {
		h.Kill()
	}
	w.run(10 * time.Millisecond)
	for _, h := range w.hosts {
		h.Start(false)
	}
	took := w.until(5*time.Second, "the busy node has the budget again", func() bool { return w.hosts[0].percent() >= 99 })
	t.Logf("after %s", took)
}

func TestARollingRestartNeverLeavesTheBusyNodeBelowTheOthersBases(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 22, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	low := 100.0
	w.during = func() { low = min(low, w.hosts[0].percent()) }
	for _, h := range w.hosts[1:] {
		h.Kill()
		w.run(500 * time.Millisecond)
		h.Start(false)
		w.until(5*time.Second, h.Name+" is back and lends again", func() bool { return w.hosts[0].percent() >= 99 })
	}
	// During the rolling restart, one node's base share is unavailable at a time. The largest base
	// share is 32 % of the budget.
	if low < 67 {
		t.Errorf("the busy node fell to %.1f %% of the budget", low)
	}
}

func TestAfterAnyFaultsTheWholeBudgetIsServedWithinSeconds(t *testing.T) {
	t.Parallel()
	var worst time.Duration
	for seed := range seeds(30) {
		w := newWorld(t, 500+seed, fiveNodes)
		w.delay = 5 * time.Millisecond
		w.jitter = 60 * time.Millisecond
		w.poisson = seed%2 == 0
		w.start()
		for range 40 {
			w.randomFault()
			w.run(time.Duration(w.rng.IntN(1500)) * time.Millisecond)
		}
		w.loss = 0
		for _, h := range w.hosts {
			h.cut = false
			if !h.Up {
				h.Start(false)
			}
			h.load[0], h.load[1] = float64(w.rng.IntN(6000)), float64(2000+w.rng.IntN(6000))
		}
		took := w.until(6*time.Second, "every node enforces its target, and all of them the budget", func() bool {
			sum := 0.0
			for _, h := range w.hosts {
				sum += h.percent()
				off := h.share() - h.Core.Budgets()[0].Total[h.Core.Position()]
				if max(off, -off) > w.limit/50 {
					return false
				}
			}
			return sum > 99.5
		})
		worst = max(worst, took)
	}
	t.Logf("at worst after %s", worst)
}

// randomFault applies one random fault or load change.
func (w *world) randomFault() {
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	switch w.rng.IntN(6) {
	case 0:
		h.load[w.rng.IntN(2)] = float64(w.rng.IntN(20_000))
	case 1:
		h.load[0], h.load[1] = 0, 0
	case 2:
		h.cut = !h.cut
	case 3:
		w.loss = float64(w.rng.IntN(60)) / 100
	case 4:
		if h.Up {
			h.Kill()
		}
	case 5:
		if !h.Up {
			h.Start(false)
		}
	}
}
