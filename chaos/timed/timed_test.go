package timed

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/engine"
)

// few is the number of faults per seed in these tests. It is below roundSize, so each run has only
// one recovery period.
const few = 8

// small returns the first seed, starting at the given one, whose cluster has at most 5 nodes and 2
// budgets.
func small(seed uint64, mode chaos.Mode) uint64 {
	for {
		if s, _, _ := draw(seed, mode); s.Nodes <= 5 && s.Budgets <= 2 {
			return seed
		}
		seed++
	}
}

func TestNoCheckFailsInAnyMode(t *testing.T) {
	r := Runner{}
	for _, mode := range chaos.Modes() {
		seed := small(100*uint64(mode), mode)
		x := r.Run(seed, mode, few)
		if x.Violation != nil {
			t.Errorf("%s, seed %d: %+v\n%s", mode, seed, *x.Violation, r.Explain(seed, mode, few))
		}
		healed := x.Seen[slices.IndexFunc(r.Counters(), func(c chaos.Counter) bool { return c.Name == "heals judged" })]
		if x.PeakPPM < 999_000 || healed == 0 {
			t.Errorf("%s, seed %d: peak %d ppm of the budget, %d heals: it was never tight", mode, seed, x.PeakPPM, healed)
		}
	}
}

func TestFetchingKeepsTheBoundInEveryCaseThatItCovers(t *testing.T) {
	r := Runner{Fetching: true}
	seen := map[string]int64{}
	for seed := uint64(1); seed <= 6; seed++ {
		x := r.Run(seed, chaos.ModeOf(seed), Faults)
		if x.Violation != nil {
			t.Errorf("%s, seed %d: %+v", x.Mode, seed, *x.Violation)
		}
		for i, c := range r.Counters() {
			seen[c.Name] += x.Seen[i]
		}
	}
	for _, c := range append(chaos.Counters(seenFetching{}), chaos.Counter{Name: "grants of stored tokens deposited"}) {
		if seen[c.Name] == 0 {
			t.Errorf("no run had %s", c.Name)
		}
	}
}

func TestSeedsThatOnceFailedPass(t *testing.T) {
	const faults = 40 // the number of faults per seed with which the campaign found these seeds
	r := Runner{}
	seeds := []uint64{1075, 1090, 1110, 1200, 1224, 1695, 1736, 50, 77}
	if !tier.Full() {
		seeds = seeds[:2]
	}
	for _, seed := range seeds {
		if x := r.Run(seed, chaos.ModeOf(seed), faults); x.Violation != nil {
			t.Errorf("%s, seed %d: %+v", chaos.ModeOf(seed), seed, *x.Violation)
		}
	}
}

func TestTheSameSeedGivesTheSameTrace(t *testing.T) {
	seen := map[uint64]bool{}
	for seed := range uint64(2) {
		seed = small(50*seed, chaos.Plain)
		a, b := Runner{}.Run(seed, chaos.Plain, few), Runner{}.Run(seed, chaos.Plain, few)
		if a.Hash != b.Hash || a.Actions != b.Actions {
			t.Errorf("seed %d: trace %x of %d events, then %x of %d", seed, a.Hash, a.Actions, b.Hash, b.Actions)
		}
		seen[a.Hash] = true
	}
	if len(seen) != 2 {
		t.Errorf("2 seeds gave %d traces", len(seen))
	}
}

// fast returns the setup of a three-node cluster with short delays and no packet loss.
func fast(seed uint64) Setup {
	s, _, _ := draw(seed, chaos.Plain)
	s.Nodes = 3
	s.Budgets = 1
	s.Classes = 2
	s.Limits = []int64{9000}
	s.Weights = []int64{1, 1, 1}
	s.Disk = []bool{true, true, false}
	s.Delay = engine.Matrix(3, func(int, int) int64 { return 50_000 })
	s.Jitter = 0
	s.LossPPM = 0
	s.DuplicatePPM = 0
	s.Pull = 0
	s.RelayPPM = 0
	s.EdgePPM = 0
	s.MaxCost = 1
	s.EpsPPM = 10_000
	s.RhoPPM = 0
	s.Guard = 0
	s.Term = 2 * time.Second
	s.Burst = 100 * time.Millisecond
	return s
}

// busy returns a schedule in which the first node borrows the entire budget and is partitioned at 6
// s, just as the lenders need their capacity back.
func busy() []Fault {
	return []Fault{
		{At: 3e9, Kind: Demand, Who: 0, With: 1, Arg: 20_000_000},
		{At: 6e9, For: 3e9, Kind: Split, Who: -1, Arg: 1},
		{At: 6e9 + 1, Kind: Demand, Who: 1, With: 1, Arg: 20_000_000},
		{At: 6e9 + 1, Kind: Demand, Who: 2, With: 1, Arg: 20_000_000},
	}
}

// TestClockDriftBeyondTheToleranceIsDetected shows that the checks are sensitive. With a lease of 2
// s, clocks that differ by less than the tolerated 1 % cause no violation. With slightly more
// drift, the borrower still uses capacity that its lender has reclaimed.
func TestClockDriftBeyondTheToleranceIsDetected(t *testing.T) {
	for _, c := range []struct {
		ppm    int64 // the borrower's clock is slow by this much, and the lenders' clocks are fast by as much
		broken bool
	}{{4950, false}, {5200, true}} {
		schedule := append(busy(), Fault{At: 1, Kind: Drift, Who: 0, Arg: -c.ppm}, Fault{At: 1, Kind: Drift, Who: 1, Arg: c.ppm}, Fault{At: 1, Kind: Drift, Who: 2, Arg: c.ppm})
		v := simulate(fast(7), append(schedule, Fault{At: 9e9, Kind: Burst, Who: 0})).Violation
		if (v != nil) != c.broken {
			t.Errorf("clocks off by %d ppm: violation %v, want one: %v", c.ppm, v, c.broken)
		}
	}
}

func TestAFailingScheduleIsShrunkToWhatMatters(t *testing.T) {
	schedule := append(busy(), Fault{At: 1, Kind: Drift, Who: 0, Arg: -5200}, Fault{At: 1, Kind: Drift, Who: 1, Arg: 5200}, Fault{At: 4e9, For: 1e9, Kind: Loss, Who: -1, Arg: 100_000},
		Fault{At: 5e9, Kind: Wall, Who: 2, Arg: 5000}, Fault{At: 8e9, Kind: Wall, Who: 2, Arg: 5000})
	fails := func(part []Fault) bool { return simulate(fast(7), part).Violation != nil }
	if !fails(schedule) {
		t.Fatal("the schedule does not fail, so the test's precondition does not hold")
	}
	short := chaos.Shrink(schedule, shrinkTries, fails)
	for _, f := range short {
		if f.Kind == Loss || f.Kind == Wall {
			t.Errorf("%s is not needed", f)
		}
	}
	text := describe(fast(7), short)
	for _, want := range []string{"VIOLATION of", "takes the row", "split n-1", "drift n0"} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
}

// TestEachCheckerDetectsItsViolation corrupts the simulation directly, and expects the matching
// checker to fail.
func TestEachCheckerDetectsItsViolation(t *testing.T) {
	for checker, sabotage := range map[string]func(w *world){
		"heal":        func(w *world) { w.cuts = []Fault{{Kind: Split, Arg: 1}} },
		"reservation": func(w *world) { clear(w.Budgets[0].Admitted); w.unhealed = w.healedAt; w.checkRecovery() },
	} {
		s := fast(9)
		schedule := []Fault{
			{At: 3e9, Kind: Demand, Who: 1, With: 1, Arg: 20_000_000},
			{At: 6e9, For: recoveryPeriod, Kind: Heal, Who: -1},
		}
		w := newWorld(s, schedule)
		w.launch()
		w.RunUntil(7e9)
		if w.Violation != nil {
			t.Fatalf("before the sabotage: %v", *w.Violation)
		}
		sabotage(w)
		w.RunUntil(15e9)
		if w.Violation == nil || w.Violation.Checker != checker {
			t.Errorf("%s: violation %v", checker, w.Violation)
		}
	}
}
