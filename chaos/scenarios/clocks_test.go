package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/drift"
)

// verdict returns h's assessment of another host's clock drift.
func (h *host) verdict(on *host) drift.Verdict {
	id := h.id(on.Name)
	return h.Core.Clock(h.Reading(), id).Verdict
}

func TestLoansStopWithAPeerWhoseClockIsProvenWrong(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		ppm       int64
		seen, own drift.Verdict
	}{{"2 % fast", 20_000, drift.Fast, drift.Slow}, {"2 % slow", -20_000, drift.Slow, drift.Fast}} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 70, fiveNodes)
			w.delay = 141 * time.Millisecond
			bad := w.hosts[2]
			bad.Clock.SetRate(w.Now, c.ppm)
			w.start()
			w.hosts[0].load[1] = 20_000
			took := w.until(90*time.Second, "every peer has the proof", func() bool {
				for _, h := range w.hosts {
					if h != bad && h.verdict(bad) != c.seen {
						return false
					}
				}
				return true
			})
			t.Logf("proven by all %s after the start of load", took)
			w.run(10 * time.Second)
			for _, h := range w.hosts {
				if h != bad && (h.lent(bad.Name) != 0 || bad.lent(h.Name) != 0 || bad.verdict(h) != c.own) {
					t.Errorf("%s lends %d and is lent %d, the odd one calls its clock %v", h.Name, h.lent(bad.Name), bad.lent(h.Name), bad.verdict(h))
				}
			}
			if got := w.limit - bad.base(); w.hosts[0].share() < got*99/100 || bad.share() != bad.base() {
				t.Errorf("n0 has %d of the others' %d, the odd one %d", w.hosts[0].share(), got, bad.share())
			}
		})
	}
}

func TestClocksWithinEpsRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 71, fiveNodes)
	w.delay = 5 * time.Millisecond
	w.jitter = 300 * time.Millisecond
	w.loss = 0.2
	for i, h := range w.hosts { // the fastest and the slowest clock differ by 0.9 %
		h.Clock.SetRate(w.Now, int64(i)*2200-4400)
	}
	w.start()
	w.hosts[0].load[1] = 20_000
	for range 6 {
		w.run(10 * time.Second)
		for _, h := range w.hosts {
			for _, peer := range w.hosts {
				if h.verdict(peer) != drift.Within {
					t.Fatalf("%s calls the clock of %s %v", h.Name, peer.Name, h.verdict(peer))
				}
			}
		}
	}
}

func TestStepsOfTheWallClockMoveNoShare(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 72, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	low := 100.0
	w.during = func() { low = min(low, w.hosts[0].percent()) }
	for _, step := range []time.Duration{time.Hour, -2 * time.Hour, 30 * 365 * 24 * time.Hour, -30 * 365 * 24 * time.Hour, 0} {
		for i, h := range w.hosts {
			h.Wall = (step * time.Duration(i%2)).Milliseconds()
		}
		w.run(5 * time.Second)
	}
	if low < 99 {
		t.Errorf("the busy node fell to %.1f %%", low)
	}
	// Restart a node with its wall clock set far back. Incarnation numbers derive from the wall
	// clock, but peers must still tell the new process from the old one.
	w.during = nil
	w.hosts[3].Wall = (-10 * time.Hour).Milliseconds()
	w.hosts[3].Kill()
	w.hosts[3].Start(false)
	w.until(5*time.Second, "the restarted node lends again", func() bool { return w.hosts[0].percent() >= 99 })
}

// A suspended machine handles no requests and runs no control loop. When it resumes, a request may
// be decided before the control loop runs, and must not use capacity loans that expired in the
// meantime.
func TestAfterASuspendLoansAreGoneAtTheFirstDecision(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 73, fiveNodes)
	w.start()
	sleeper := w.hosts[0]
	sleeper.load[1] = 20_000
	w.run(3 * time.Second)
	if sleeper.percent() < 99 {
		t.Fatal("nothing was borrowed, so the test's precondition does not hold")
	}
	sleeper.Stalled, sleeper.load[1] = 1, 0
	w.run(time.Minute)
	if got := sleeper.share(); got > sleeper.base() {
		t.Errorf("awake, and before any turn it enforces %d, over its base %d", got, sleeper.base())
	}
	admitted := 0
	for range 20_000 {
		if sleeper.Core.Budgets()[0].Limiter.Decide(sleeper.Reading(), 1, 1).OK {
			admitted++
		}
	}
	if base := int(sleeper.base() / 1_000_000); admitted > base {
		t.Errorf("it admits %d at once, more than a second of its base, %d", admitted, base)
	}
	sleeper.Stalled, sleeper.load[1] = 0, 20_000
	w.until(2*time.Second, "it has the budget again", func() bool { return sleeper.percent() >= 99 })
}
