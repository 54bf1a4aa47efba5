package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
)

func TestANodeThatIsNotSureOfWhatIsInForceMakesNoChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 52, fiveNodes)
	w.start()
	w.run(time.Second)
	h := w.hosts[2]
	h.Kill()
	h.Start(false)
	if _, err := h.Core.Apply(w.Now, 1, core.Change{Document: h.edit(limited(7000, 60, 40))}); !errors.Is(err, change.ErrNotReady) {
		t.Errorf("just restarted: %v", err)
	}
	h.Durable, h.Disk = false, nil
	h.Kill()
	h.Start(false)
	w.run(time.Second)
	if _, err := h.Core.Apply(w.Now, 1, core.Change{Document: h.edit(limited(7000, 60, 40))}); !errors.Is(err, change.ErrNotReady) {
		t.Errorf("restarted without persisted state: %v", err)
	}
}

func TestConcurrentEditsEndWithTheLowerLimitAndTheLoserIsTold(t *testing.T) {
	t.Parallel()
	for seed := range seeds(6) {
		w := newWorld(t, 48+seed, fiveNodes)
		w.delay, w.jitter = 10*time.Millisecond, 60*time.Millisecond
		w.start()
		w.even(3000)
		w.run(2 * time.Second)
		w.loss = 0.2
		cut := seed%2 == 0
		w.hosts[4].cut = cut // the two editing nodes cannot reach each other for a while
		a := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(6000, 60, 40))})
		if cut {
			w.run(3 * time.Second)
		}
		b := w.hosts[4].apply(core.Change{Document: w.hosts[4].edit(limited(7000, 30, 70))})
		w.run(time.Second)
		w.hosts[4].cut = false
		w.until(10*time.Second, "all nodes name the dropped limit", func() bool {
			newest := w.hosts[0].Core.Epoch().ID
			return len(w.hosts[0].Core.Document().Notes.Dropped) > 0 && w.everywhere(newest)()
		})
		if w.limit != 6000*allocator.Unit {
			t.Errorf("the limit is %d", w.limit)
		}
		if lost, ok := w.hosts[4].Core.SupersededBy(b.Epoch); !ok || len(lost.Differs) == 0 {
			t.Errorf("the higher limit is reported as %+v, %v", lost, ok)
		}
		if lost, _ := w.hosts[0].Core.SupersededBy(a.Epoch); len(lost.Differs) > 0 {
			t.Errorf("the lower limit counts as superseded: %+v", lost)
		}
	}
}

func TestAnAsleepNodeGoesOnWithTheNewestEpoch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 58, fiveNodes)
	w.start()
	w.even(2000)
	w.run(time.Second)
	// Create three config epochs while n4 is unreachable. They need no acknowledgement from n4,
	// because the first of them declares n4 dead.
	sleeper := w.hosts[4]
	sleeper.cut = true
	w.run(5 * time.Second)
	p, err := w.hosts[0].Core.Apply(w.Now, uint64(w.Now/1e6)+1, forget("n4"))
	if err != nil {
		t.Fatal(err)
	}
	awake := func(id ledger.EpochID) func() bool {
		return func() bool {
			for _, h := range w.hosts[:4] {
				if h.Core.Ledger().Active() != id {
					return false
				}
			}
			return true
		}
	}
	sleeper.Kill() // n4 must really be dead, as the operator has declared
	w.until(6*time.Second, "forgotten", awake(p.Epoch))
	for _, limit := range []int64{9000, 8000} {
		p = w.hosts[1].apply(core.Change{Document: w.hosts[1].edit(limited(limit, 60, 40))})
		w.until(5*time.Second, "changed", awake(p.Epoch))
	}
	sleeper.cut = false
	sleeper.Start(false) // its persisted state is three epochs old
	if sleeper.Core.Epoch().ID.Version != 1 {
		t.Fatal("its disk is not old, so the test's precondition does not hold")
	}
	w.until(3*time.Second, "it takes up the newest", func() bool { return sleeper.Core.Epoch().ID == p.Epoch })
	w.run(5 * time.Second)
	if sleeper.share() != 0 {
		t.Errorf("it enforces %d", sleeper.share())
	}
	p = w.hosts[2].apply(core.Change{Document: w.hosts[2].edit(with("n4", 30))})
	w.until(6*time.Second, "a member again", w.everywhere(p.Epoch))
}

func TestANodeBehindALossyLinkIsReminded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 59, fiveNodes)
	w.start()
	w.run(time.Second)
	deaf := true
	w.lost = func(_, to *host) bool { return deaf && to.Name == "n3" }
	p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(8000, 60, 40))})
	w.run(1200 * time.Millisecond)
	if w.hosts[3].Core.Epoch().ID == p.Epoch {
		t.Fatal("the node received the epoch, so the test's precondition does not hold")
	}
	deaf = false
	t.Logf("after %s", w.until(2*time.Second, "active everywhere", w.everywhere(p.Epoch)))
}

func TestARestartInTheMiddleOfAChange(t *testing.T) {
	t.Parallel()
	for name, noDisk := range map[string]bool{"with a disk": false, "without": true} {
		for seed := range seeds(4) {
			w := newWorld(t, 60+seed, fiveNodes)
			w.delay, w.jitter = 20*time.Millisecond, 100*time.Millisecond
			w.hosts[2].Durable = !noDisk
			w.start()
			w.loss = 0.1
			w.even(3000)
			w.hosts[0].load[1] = 9000
			w.run(3 * time.Second)
			p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 30, 70))})
			w.run(time.Duration(w.rng.IntN(300)) * time.Millisecond)
			w.hosts[2].Kill()
			w.run(time.Duration(w.rng.IntN(2000)) * time.Millisecond)
			w.hosts[2].Start(false)
			took := w.until(12*time.Second, "active everywhere", w.everywhere(p.Epoch))
			t.Logf("%s: %s", name, took)
			w.until(5*time.Second, "all of it is served", func() bool {
				sum := allocator.Rate(0)
				for _, h := range w.hosts {
					sum += h.share()
				}
				return sum > w.limit*99/100
			})
		}
	}
}

func TestANodeThatRestartsDuringAChangeReadsTheRowsOfAPeerWithoutIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 65, fiveNodes)
	w.start()
	w.run(time.Second)
	behind, restarted := w.hosts[1], w.hosts[2]
	behind.DiskFull = true // so it cannot adopt the change
	w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(5000, 30, 70))})
	w.run(time.Second)
	restarted.Kill()
	restarted.Start(false)
	w.until(5*time.Second, "the restarted node knows whose disk is full", func() bool {
		names := restarted.Core.UnsavedPeers(restarted.Reading())
		return len(names) == 1 && names[0] == behind.Name
	})
}

func TestAnEditorThatCrashesAfterRespondingHasNotLostTheChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 70, fiveNodes)
	w.start()
	w.run(time.Second)
	w.loss = 1 // no peer receives the change
	p := w.hosts[0].apply(core.Change{Document: w.hosts[0].edit(limited(8000, 60, 40))})
	w.hosts[0].Kill()
	w.run(time.Second)
	w.loss = 0
	w.hosts[0].Start(false)
	w.until(8*time.Second, "active everywhere", w.everywhere(p.Epoch))
}

func TestAChangeThatCannotBeSavedChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 77, fiveNodes)
	w.start()
	w.run(time.Second)
	h := w.hosts[0]
	h.DiskFull = true
	before := h.Core.Epoch().ID
	if _, err := h.Core.Apply(w.Now, 1, core.Change{Document: h.edit(limited(5000, 60, 40))}); !errors.Is(err, change.ErrNotSaved) {
		t.Fatalf("%v", err)
	}
	if h.Core.Epoch().ID != before {
		t.Error("it took it up")
	}
	// Another node's change waits for n0's acknowledgement, and completes once n0's disk has free
	// space.
	p := w.hosts[1].apply(core.Change{Document: w.hosts[1].edit(limited(5000, 60, 40))})
	w.run(3 * time.Second)
	if w.hosts[1].Core.Progress(w.Now).Everywhere {
		t.Error("in force everywhere without n0's acknowledgement")
	}
	h.DiskFull = false
	w.until(6*time.Second, "active everywhere", w.everywhere(p.Epoch))
}

func TestRandomChangesUnderFaultsNeverBreakTheBudget(t *testing.T) {
	t.Parallel()
	for seed := range seeds(5) {
		w := newWorld(t, 900+seed, fiveNodes)
		w.delay, w.jitter = 10*time.Millisecond, 150*time.Millisecond
		w.start()
		made, activated := 0, map[ledger.EpochID]bool{}
		for i := range 60 {
			if i%3 == 0 {
				w.randomFault()
			}
			if h := w.hosts[w.rng.IntN(len(w.hosts))]; !h.Up {
				h.Start(false)
			} else {
				h.cut = false
			}
			if h := w.hosts[w.rng.IntN(len(w.hosts))]; h.Up {
				ch := core.Change{Revert: true, Replace: w.rng.IntN(2) == 0}
				if w.rng.IntN(4) == 0 {
					ch.Canary = fmt.Sprintf("n%d", w.rng.IntN(5))
				}
				split := 10 + w.rng.Int64N(80)
				ch.Document = h.edit(limited(2000+w.rng.Int64N(10_000), split, 100-split))
				if i%4 == 0 {
					ch.Document.Nodes[0].Weight = 1 + w.rng.Int64N(100)
					ch.Document.Budgets[0].Spec.Weights[0] = ch.Document.Nodes[0].Weight
				}
				if _, err := h.Core.Apply(w.Now, uint64(w.Now/1e6)+1, ch); err == nil {
					made++
				}
				if w.rng.IntN(3) == 0 {
					_, _ = h.Core.Promote(w.Now, uint64(w.Now/1e6)+1)
				} else if w.rng.IntN(3) == 0 {
					_, _ = h.Core.Abandon(w.Now, uint64(w.Now/1e6)+1)
				}
			}
			w.run(time.Duration(w.rng.IntN(1200)) * time.Millisecond)
			activated[w.inForce] = true
		}
		w.loss = 0
		for _, h := range w.hosts {
			h.cut = false
			if !h.Up {
				h.Start(false)
			}
		}
		w.run(6 * time.Second)
		for _, h := range w.hosts {
			if _, err := h.Core.Promote(w.Now, uint64(w.Now/1e6)+1); err == nil {
				break
			}
		}
		w.until(10*time.Second, "one epoch, active everywhere", func() bool {
			return w.everywhere(w.hosts[0].Core.Epoch().ID)()
		})
		t.Logf("%d changes made, %d came in force", made, len(activated))
		if made < 10 || len(activated) < 4 {
			t.Errorf("seed %d, so the test's precondition does not hold", 900+seed)
		}
	}
}
