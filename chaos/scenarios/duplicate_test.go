//go:build slow

package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// duplicateOf starts a second process with h's name, either with a copy of h's data directory or
// with an empty directory and --bootstrap.
func (w *world) duplicateOf(h *host, copied bool) *host {
	duplicate := w.addHost(h.Name)
	if copied {
		disk := *h.Disk
		duplicate.Disk = &disk
	}
	duplicate.Start(!copied)
	return duplicate
}

// ownPart returns the rate that h enforces from its own base share, excluding loans.
func (h *host) ownPart() allocator.Rate {
	steps := h.Core.Ledger().Steps(h.Reading(), 0, nil)
	return steps[len(steps)-1].Rate
}

func TestOfTwoProcessesOfOneNameOneYieldsAndTheOtherGetsTheBase(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		copied bool
		loss   float64
	}{
		{"empty directory and the flag of a first start", false, 0},
		{"copied directory", true, 0},
		{"copied directory, 30 % loss", true, 0.3},
	} {
		t.Run(c.name, func(t *testing.T) {
			var both time.Duration
			var most float64
			for seed := range seeds(10) {
				w := newWorld(t, 80+seed, fiveNodes)
				w.delay, w.jitter = 20*time.Millisecond, 60*time.Millisecond
				w.start()
				w.hosts[0].load[1] = 9000
				w.run(5 * time.Second)
				w.loss, w.lenient = c.loss, true
				old := w.hosts[1]
				duplicate := w.duplicateOf(old, c.copied)
				last, overlap := w.Now, int64(0)
				w.during = func() {
					if old.ownPart() > 0 && duplicate.ownPart() > 0 {
						overlap += w.Now - last
					}
					last = w.Now
				}
				w.peak = 0
				w.until(30*time.Second, "one of the two has yielded", func() bool { return old.Core.Duplicate().Yielded || duplicate.Core.Duplicate().Yielded })
				both, most = max(both, time.Duration(overlap)), max(most, float64(w.peak)/float64(w.limit))
				w.loss, w.lenient = 0, false
				stays, gone := duplicate, old
				if duplicate.Core.Duplicate().Yielded {
					stays, gone = old, duplicate
				}
				w.until(15*time.Second, "the other one lends the base", func() bool { return w.hosts[0].percent() > 88 })
				w.run(5 * time.Second)
				if stays.Core.Duplicate().Yielded || gone.share() != 0 || old.Core.Duplicate().Seen+duplicate.Core.Duplicate().Seen != 3 {
					t.Errorf("seed %d: the one that stays %+v, the other %+v, which enforces %d", 80+seed, stays.Core.Duplicate(), gone.Core.Duplicate(), gone.share())
				}
			}
			t.Logf("both enforced a base for at most %s; the sum was at most %.3f of the budget", both, most)
		})
	}
}

// This is a known limitation: while two processes with the same name are partitioned, neither can
// detect the other.
func TestTwinsThatTheNetworkKeepsApartExceedTheBudgetByNoMoreThanTheirBase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 95, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(5 * time.Second)
	old := w.hosts[1]
	old.cut = true
	w.lenient = true
	w.peak = 0
	duplicate := w.duplicateOf(old, true)
	w.run(30 * time.Second)
	t.Logf("apart, the sum is at most %.3f of the budget; the base is %.3f", float64(w.peak)/float64(w.limit), float64(old.base())/float64(w.limit))
	if w.peak > w.limit+old.base() || w.peak <= w.limit {
		t.Errorf("peak %d, limit %d, base %d", w.peak, w.limit, old.base())
	}
	old.cut = false
	took := w.until(time.Second, "together again, one of the two has stopped", func() bool { return old.ownPart() == 0 || duplicate.ownPart() == 0 })
	t.Logf("after the cut healed: %s", took)
	w.run(10 * time.Second)
	w.lenient, w.peak = false, 0
	w.until(10*time.Second, "the base is lent again", func() bool { return w.hosts[0].percent() >= 99 })
}
