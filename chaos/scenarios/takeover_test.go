package scenarios

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

var (
	lossyFor    = flag.Duration("lossy-for", 2*time.Minute, "how long the test of tenure under loss runs")
	quotaSearch = flag.Uint64("quota-seeds", 0, "how many more seeds the test of quotas with takeover tries")
)

// takeoverOf returns an edit that sets takeover, the percentage of an absent node's base share that
// its peers may use, on all budgets. A negative percentage turns takeover off.
func takeoverOf(percent int64) func(*epoch.Document) {
	return func(d *epoch.Document) {
		for b := range d.Budgets {
			d.Budgets[b].TakeoverPPM = nil
			if ppm := percent * 10_000; ppm >= 0 {
				d.Budgets[b].TakeoverPPM = &ppm
			}
		}
	}
}

// takeoverWorld returns n equal nodes with round-trip times of 80 ms.
func takeoverWorld(t *testing.T, n int, percent int64) *world {
	w := newWorld(t, 700, func() *epoch.Document {
		d := oneClass(testDocument(2000, slices.Repeat([]int64{1}, n)...))
		takeoverOf(percent)(d)
		return d
	})
	w.delay = 40 * time.Millisecond
	return w
}

// overloaded starts the nodes, each with a load of three times its base share.
func (w *world) overloaded() *world {
	for _, h := range w.hosts {
		h.load[0] = 6000 / float64(len(w.hosts))
	}
	w.start()
	w.run(time.Second)
	return w
}

// inUse returns the percentage of the budget that the running hosts enforce.
func inUse(hosts []*host) (percent float64) {
	for _, h := range hosts {
		if h.Up {
			percent += h.percent()
		}
	}
	return percent
}

func (w *world) uses(percent float64) func() bool {
	return func() bool { return math.Abs(inUse(w.hosts)-percent) < 0.5 }
}

func (h *host) hasTenure() bool { return h.Ledger.Tenure(h.Reading()).Held }

// stopAsPlanned shuts the node down gracefully, as on SIGTERM.
func (h *host) stopAsPlanned() {
	h.Core.Leave(h.Reading(), h.WallMillis())
	h.Turn(h.Reading(), true)
	for end := h.w.Now + int64(4*time.Second); h.w.Now < end && h.Core.Ledger().HandingOver(h.Reading()); {
		h.w.run(10 * time.Millisecond)
	}
	h.Kill()
}

func TestTheSoftPartOfAKilledNodeIsUsedUntilItReturns(t *testing.T) {
	t.Parallel()
	for percent, want := range map[int64]float64{100: 100, 50: 87.5, 0: 75} {
		w := takeoverWorld(t, 4, percent).overloaded()
		h := w.hosts[0]
		h.Kill()
		taken := w.until(3300*time.Millisecond, "the soft part is in use", w.uses(want))
		w.run(4 * time.Second)
		if !w.uses(want)() {
			t.Errorf("%d%%: %.1f %% are in use, want %.1f", percent, inUse(w.hosts), want)
		}
		h.Start(false)
		borrows := w.until(time.Second, "it borrows its part", func() bool { return h.percent() > 24 })
		back := w.until(3600*time.Millisecond-borrows, "it has its base", func() bool { return h.hasTenure() && w.uses(100)() })
		t.Logf("%d%%: taken over in %v, borrows after %v, back after %v", percent, taken, borrows, borrows+back)
	}
}

func TestAReturningNodeBorrowsUntilItHasItsBase(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{time.Millisecond, 40 * time.Millisecond, 140 * time.Millisecond} {
		for percent, stop := range map[int64]func(*host){100: (*host).Kill, 50: (*host).stopAsPlanned} {
			w := takeoverWorld(t, 4, percent)
			w.delay = delay
			h := w.overloaded().hosts[0]
			stop(h)
			w.run(5 * time.Second)
			h.Start(false)
			w.until(1500*time.Millisecond, "it borrows its part", func() bool { return h.percent() > 24 })
			least, sum := 100.0, 100.0
			w.during = func() { least, sum = min(least, h.percent()), min(sum, inUse(w.hosts)) }
			w.until(3500*time.Millisecond, "it has its base", func() bool { return h.hasTenure() && w.uses(100)() })
			if least < 24 || sum < 74.5 {
				t.Errorf("%d%%, delay %v: it fell to %.1f %%, and all together to %.1f %%", percent, delay, least, sum)
			}
		}
	}
}

func TestARollingRestartHandsEachBaseOverWithinHalfASecond(t *testing.T) {
	t.Parallel()
	for _, percent := range []int64{0, 100} {
		w := takeoverWorld(t, 4, percent).overloaded()
		w.hosts[1].load[0] = 0 // so that there are loans to recall
		w.run(2 * time.Second)
		fine, longest := w.Now, int64(0)
		w.during = func() {
			longest = max(longest, w.Now-fine)
			if inUse(w.hosts) > 74.5 {
				fine = w.Now
			}
		}
		for _, h := range w.hosts {
			began := w.Now
			h.stopAsPlanned()
			w.until(500*time.Millisecond-time.Duration(w.Now-began), "the whole base is in use", w.uses(100))
			t.Logf("%d%%: %s handed over in %v", percent, h.Name, time.Duration(w.Now-began))
			h.Start(false)
			w.until(3600*time.Millisecond, "it has its base", h.hasTenure)
		}
		if time.Duration(longest) > 500*time.Millisecond {
			t.Errorf("%d%%: more than one base was missing for %v", percent, time.Duration(longest))
		}
	}
}

func TestEachSideOfAPartitionUsesItsPartWithTakeover(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		percent     int64
		cut         int
		first, rest float64
	}{{50, 3, 87.5, 12.5}, {100, 3, 100, 0}, {50, 2, 75, 25}, {100, 2, 100, 0}, {0, 2, 50, 50}} {
		w := takeoverWorld(t, 4, c.percent).overloaded()
		w.lost = func(from, to *host) bool { return from.ID < c.cut != (to.ID < c.cut) }
		w.run(3500 * time.Millisecond)
		if first, rest := inUse(w.hosts[:c.cut]), inUse(w.hosts[c.cut:]); math.Abs(first-c.first)+math.Abs(rest-c.rest) > 0.1 {
			t.Errorf("%+v: the sides use %.1f and %.1f %%", c, first, rest)
		}
		w.lost = func(_, _ *host) bool { return true }
		w.until(3*time.Second, "only the hard parts remain", w.uses(float64(100-c.percent)))
		w.lost = nil
		w.until(4*time.Second, "the budget is in use", w.uses(100))
	}
}

func TestARestartShorterThanATermChangesNoVote(t *testing.T) {
	t.Parallel()
	w := takeoverWorld(t, 3, 100).overloaded()
	h := w.hosts[2]
	w.during = func() {
		for _, voter := range w.hosts[:2] {
			if v := voter.Ledger.VoteOf(voter.id(voter.Name), voter.id(h.Name)); v != ledger.Alive || !voter.hasTenure() {
				t.Fatalf("%s votes %v, or has lost its tenure", voter.Name, v)
			}
		}
	}
	h.Kill()
	w.run(2500 * time.Millisecond)
	h.Start(false)
	w.until(500*time.Millisecond, "it has its base", w.uses(100))
	w.run(4 * time.Second)
}

func TestAForcedRemovalKeepsTheSoftPartInUseWhileItWaits(t *testing.T) {
	t.Parallel()
	w := takeoverWorld(t, 4, 50).overloaded()
	w.hosts[3].Kill()
	w.run(4 * time.Second)
	w.hosts[0].apply(forget("n3"))
	w.run(3 * time.Second)
	if !w.uses(87.5)() {
		t.Errorf("%.1f %% are in use during the wait", inUse(w.hosts))
	}
	w.until(500*time.Millisecond, "the hard part is in use too", w.uses(100))
}

func TestTakeoverCanBeTurnedOnByACanaryAndOffAgainWithoutADip(t *testing.T) {
	t.Parallel()
	w := takeoverWorld(t, 3, -1).overloaded()
	w.during = func() {
		if !w.uses(100)() {
			t.Fatalf("%.1f %% are in use", inUse(w.hosts))
		}
	}
	h := w.hosts[0]
	h.apply(core.Change{Document: h.edit(takeoverOf(100)), Canary: "n1"})
	w.run(5 * time.Second)
	id, err := h.Core.Promote(h.Reading(), h.WallMillis())
	if err != nil {
		t.Fatal(err)
	}
	w.until(time.Second, "takeover is on", w.everywhere(id))
	w.until(time.Second, "takeover is off", w.everywhere(h.apply(core.Change{Document: h.edit(takeoverOf(-1)), Revert: true}).Epoch))
	w.until(3500*time.Millisecond, "an older version could read the state", func() bool { return h.Disk.Votes == nil })
}

// idleSkippingOutbox lets an idle node send fewer gossip rows, as the real transport does.
type idleSkippingOutbox struct {
	*host
	lossy bool
}

func (s idleSkippingOutbox) Lossy() bool { return s.lossy }

func (s idleSkippingOutbox) PublishEach(_ bool, packet func(string, bool) []byte) {
	s.published++
	for _, to := range s.w.hosts {
		if p := packet(to.Name, s.lossy); p != nil {
			s.Send(to.Host, slices.Clone(p))
		}
	}
}

// idleFor runs an idle cluster for d. It returns the number of gossip rows and bytes that the first
// node sent, and how often any node lost its tenure (the majority vote that lets a node use its
// entire base share).
func (w *world) idleFor(d time.Duration, loss float64) (rows, rowBytes, lapses int) {
	for _, h := range w.hosts {
		h.Outbox = idleSkippingOutbox{h, loss >= 0.05}
	}
	w.start()
	w.run(10 * time.Second)
	w.loss = loss
	w.hosts[0].published = 0
	rowBytes = math.MaxInt
	w.hosts[1].seen = func(packet []byte) { rowBytes = min(rowBytes, len(packet)) }
	for _, h := range w.hosts {
		h.Expired = func() { lapses++ }
	}
	w.servedIn(d, nil)
	return w.hosts[0].published, rowBytes, lapses
}

func TestAnIdleClusterKeepsTenureWithoutMoreRows(t *testing.T) {
	t.Parallel()
	rows, size, _ := takeoverWorld(t, 4, -1).idleFor(time.Minute, 0)
	rowsOn, sizeOn, lapses := takeoverWorld(t, 4, 100).idleFor(time.Minute, 0)
	t.Logf("%d rows of %d bytes, with takeover %d of %d", rows, size, rowsOn, sizeOn)
	if rows > 61 || rowsOn > rows || sizeOn > size+8 || lapses > 0 {
		t.Errorf("want one row a second, at most 8 bytes more, and no lapse; got %d lapses", lapses)
	}
}

func TestNoNodeLosesItsTenureUnderLoss(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 4, 5} {
		for _, loss := range []float64{0.02, 0.4} {
			if _, _, lapses := takeoverWorld(t, n, 100).idleFor(*lossyFor, loss); lapses > 0 {
				t.Errorf("%d nodes, loss %v: tenure ended %d times in %v", n, loss, lapses, *lossyFor)
			}
		}
	}
}

func TestEnvoysAndNodesTogetherKeepTheBudgetWithTakeover(t *testing.T) {
	t.Parallel()
	// In these seeds a handover of a base share, a config change and a loan must each wait for
	// proxy quotas to expire.
	list := []uint64{1, 5, 21}
	for i := range *quotaSearch {
		list = append(list, 100+i)
	}
	for _, seed := range list {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			percents := []int64{50, 100, 0, -1}
			w := newWorld(t, 720+seed, func() *epoch.Document {
				d := testDocument(10_000, 55, 40, 45, 80)
				takeoverOf(percents[seed%3])(d)
				return d
			})
			w.Setup.Term = time.Duration(2+seed%2) * time.Second // some quotas outlast the shorter term
			p := populate(w, seed)
			w.delay, w.jitter = 10*time.Millisecond, 20*time.Millisecond
			w.start()
			for range 12 {
				w.flip()
				w.run(time.Duration(w.rng.IntN(1000)) * time.Millisecond)
				h := w.hosts[w.rng.IntN(len(w.hosts))]
				switch w.rng.IntN(6) {
				case 0, 1:
					for _, other := range w.hosts {
						other.cut = other == h && !h.cut
					}
				case 2:
					h.Kill()
					h.Start(false)
				case 3:
					h.stopAsPlanned()
					w.run(time.Second)
					h.Start(false)
				case 4:
					h.Core.Freeze(h.Reading(), h.WallMillis(), !h.Core.Frozen())
				case 5: // this change is refused while another one is in progress
					_, _ = h.Core.Apply(h.Reading(), h.WallMillis(), core.Change{Document: h.edit(takeoverOf(percents[w.rng.IntN(4)])), Revert: true})
				}
				w.run(2 * time.Second)
				if p.shorts() > 0 {
					t.Fatalf("by %v, %d schedules were below what was carved", time.Duration(w.Now), p.shorts())
				}
			}
		})
	}
}

func TestEnvoysGetAPortionAndLoseTheSoftPartInTime(t *testing.T) {
	t.Parallel()
	w := takeoverWorld(t, 3, 100)
	p := populate(w, 1)
	for _, e := range p.all {
		e.greedy = true
	}
	w.overloaded().hosts[2].cut = true
	w.until(4*time.Second, "the majority's Envoys have the budget", func() bool {
		return p.all[0].spending("origin")+p.all[1].spending("origin") > w.limit*99/100
	})
	// The node's Envoys keep spending its taken-over capacity, so its next process must not use
	// that capacity too.
	w.hosts[0].Kill()
	w.hosts[0].Start(false)
	w.run(3 * time.Second)
}

func TestIdleEnvoysKeepTheirQuotasWithTakeover(t *testing.T) {
	t.Parallel()
	w := takeoverWorld(t, 3, 100)
	populate(w, 1).all[0].greedy = true
	w.idleFor(0, 0)
	for h, end := w.hosts[0], w.Now+int64(3*time.Second); w.Now < end; w.run(50 * time.Millisecond) {
		if left := h.Ledger.Tenure(h.Reading()).Until - h.Reading(); left < envoyHold {
			t.Fatalf("tenure lasts only %v more, too short to renew a quota", time.Duration(left))
		}
	}
}
