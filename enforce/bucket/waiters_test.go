package bucket

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestARequestMayWaitOnlyWithinTheLimitOfItsClass(t *testing.T) {
	limit := sharedbucket.WaitLimit{All: 10, Behind: 20, Earned: 8}
	for _, c := range []struct {
		waiting, preferred, largest int64
		rank                        Rank
		most                        time.Duration
	}{
		{3, 1, 7, Ordinary, time.Second},
		{3, 1, 7, Ordinary, time.Minute},
		{3, 1, 9, FirstOfTenant, time.Second},
		{3, 1, 19, FarBehind, time.Second},
		{3, 1, 3, Ordinary, time.Second / 2},  // half of the earned units would come too late
		{0, 0, 10, Ordinary, time.Second / 2}, // a single request delays nobody
		{0, 0, 0, Ordinary, 0},
	} {
		var w Waiters
		w.Allow(limit)
		w.Join(c.waiting, time.Second)
		w.AddPreferred(c.preferred)
		if w.Admits(c.largest, c.rank, c.most) != (c.most > 0) || w.Admits(c.largest+1, c.rank, c.most) {
			t.Errorf("%+v: that is not the largest cost that may wait", c)
		}
	}
}

func TestEachFieldOfAWaitLimitAppliesWhenItAloneChanges(t *testing.T) {
	g := earning(Config{}, 10)
	g.SetWritten(writtenOf(100, 100))
	w, woken := g.Waiters(0), false
	wakeup := &sharedbucket.Wakeup{Wake: func() { woken = true }}
	wakeup.Arm(true)
	w.Join(1, time.Second)
	var limit sharedbucket.WaitLimit
	for _, c := range []struct {
		name    string
		change  func()
		applies func() bool
	}{
		{"Behind", func() { limit.Behind = 5 }, func() bool { return w.Open(true) && !w.Open(false) }},
		{"All", func() { limit.All = 5 }, func() bool { return w.Open(false) }},
		{"Earned", func() { limit.Earned = 5 }, func() bool { return !w.Admits(4, Ordinary, time.Second/2) }},
		{"Stored", func() { limit.Stored = 5 }, func() bool { return w.Fetchable() == 5 }},
		{"Largest", func() { limit.Largest = 20 * Unit }, func() bool { return g.decide(filled, 0, 21).why == cause.TooLarge }},
		{"Wakeup", func() { limit.Wakeup = wakeup }, func() bool {
			w.Join(1, time.Second)
			return woken
		}},
	} {
		if w.Open(true) != (c.name != "Behind") {
			t.Errorf("before %s: open is %t", c.name, w.Open(true))
		}
		c.change()
		w.Allow(limit)
		if !c.applies() {
			t.Errorf("%s has no effect", c.name)
		}
	}
}

func TestEveryRequestMayWaitAtAColdNodeUnlessItsBucketHoldsAPeriod(t *testing.T) {
	for _, c := range []struct {
		burst      time.Duration
		cold, want bool
	}{{time.Second, true, true}, {time.Second, false, false}, {0, true, false}} {
		g := sharing(Config{}, capacityOf(c.burst, 10, 0, 10), 10)
		g.SetCold(c.cold)
		if w := g.Waiters(0); w.Open(false) != c.want || w.Admits(1000, Ordinary, time.Second) != c.want {
			t.Errorf("%+v: open is %t", c, w.Open(false))
		}
	}
}

func TestTheShortestWaitLastsUntilTheQueueIsEmpty(t *testing.T) {
	var w Waiters
	var got []time.Duration
	for _, most := range []time.Duration{5, 3, 4, 0, 9} {
		if most == 0 {
			w.Leave(3)
		} else {
			w.Join(1, most)
		}
		got = append(got, w.ShortestWait())
	}
	if want := []time.Duration{5, 3, 3, 0, 9}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestANewRequestLeavesTheTokensOfWaitingOnes(t *testing.T) {
	for _, c := range []struct {
		name                        string
		tokens, waiting, obtainable int64
		owed                        bool
		wait                        time.Duration
	}{
		{"nobody waits", 0, 0, 0, false, 20 * time.Millisecond},
		{"too few for both", 41, 40, 0, true, 10 * time.Millisecond},
		{"enough for both", 42, 40, 0, false, 0},
		{"a full bucket would overflow", 100, 400, 0, false, 0},
		{"the claim is obtainable", 41, 40, 40, true, 10 * time.Millisecond},
		{"the claim is stalled", 2, 40, 39, false, 0},
	} {
		g := earning(Config{}, 100)
		g.Forfeit(filled, 0, 100-c.tokens)
		w := g.Waiters(0)
		w.Join(c.waiting, time.Second)
		w.Place(&Claim{Units: c.waiting})
		w.SetObtainable(c.obtainable * Unit)
		if owed, wait := g.Owed(filled, 0, 2), g.At(filled).RetryAfter(0, 2); owed != c.owed || !about(wait, c.wait) {
			t.Errorf("%s: got %t and the wait %v", c.name, owed, wait)
		}
	}
}

func TestTheLargestClaimThatIsNotStalledGoesFirst(t *testing.T) {
	for obtainable, want := range map[int64]int64{0: 30, 30: 30, 29: 20, 10: 10, 9: 30} {
		for _, order := range [][]int64{{10, 20, 30}, {30, 20, 10}, {20, 10, 30}} {
			var w Waiters
			w.SetObtainable(obtainable * Unit)
			for _, units := range order {
				w.Place(&Claim{Units: units})
			}
			if got, _ := w.Claimed(); got != want*Unit {
				t.Errorf("%v with %d obtainable: got %d, want %d units", order, obtainable, got, want)
			}
		}
	}
}

func TestOnlyThePresentClaimIsServedOrReleased(t *testing.T) {
	var w Waiters
	present, other := &Claim{Units: 5}, &Claim{Units: 5}
	w.Place(present)
	w.Place(other)
	for _, c := range []struct {
		claim         *Claim
		micro, served int64
	}{{other, 5 * Unit, 0}, {present, 0, 1}} {
		w.CountServedClaim(c.claim)
		w.Release(c.claim)
		if micro, served := w.Claimed(); micro != c.micro || served != c.served {
			t.Errorf("got %d and %d served, want %d and %d", micro, served, c.micro, c.served)
		}
	}
}

// The node has 10 units/s of a limit of 100, of which the class may get 60.
func TestACostIsTooLargeOnlyIfNoBucketOfTheClusterCouldHoldIt(t *testing.T) {
	for _, c := range []struct {
		written *Written
		largest int64
	}{{nil, 10}, {writtenOf(100, 60), 60}, {writtenOf(100), 100}} {
		g := earning(Config{}, 10)
		g.SetWritten(c.written)
		fits, exceeds := g.decide(0, 0, c.largest), g.decide(0, 0, c.largest+1)
		if fits.why != cause.Class || exceeds.why != cause.TooLarge {
			t.Errorf("%d: got %v, and %v for one more", c.largest, fits.why, exceeds.why)
		}
		v, want := g.At(0), time.Duration(c.largest)*time.Second/100
		if c.written == nil {
			want = time.Second
		}
		if got := v.RetryAfter(0, c.largest); !about(got, want) || v.RetryAfter(0, c.largest+1) != NoToken || !about(v.RetryAfter(0, 5), time.Second/2) {
			t.Errorf("%d: got the wait %v, want %v", c.largest, got, want)
		}
	}
}

func TestGatheringFillsAClassFromAllLendersUpToItsCost(t *testing.T) {
	for cost, want := range map[int64][]int64{4: {40, 4, 20, 16}, 15: {40, 15, 15, 10}, 30: {40, 20, 10, 10}} {
		g := earning(lending(3), 40, 20, 20)
		g.decide(filled, 0, 40)
		g.At(filled).Gather(0, cost)
		if got := tokensOf(g, filled); !slices.Equal(got, want) {
			t.Errorf("cost %d: got %v, want %v", cost, got, want)
		}
	}
}

func TestTheBudgetsBucketLimitsACostOnlyToTheClustersBurst(t *testing.T) {
	g, step := earning(Config{}, 0), stepOf(forever, 200)
	step.Total = allocator.Rate(10 * Unit)
	g.set(0, []Step{step})
	g.SetWritten(writtenOf(100, 60))
	if fits, exceeds := g.decide(filled, 0, 100), g.decide(filled, 0, 101); fits.why != cause.Budget || exceeds.why != cause.TooLarge {
		t.Errorf("got %v, and %v for one more", fits.why, exceeds.why)
	}
}

func TestANodeWithoutAShareDoesNotEstimateAWaitFromTheClustersRate(t *testing.T) {
	g := earning(Config{}, 0)
	g.SetWritten(writtenOf(100, 100))
	if got := g.At(0).RetryAfter(0, 1); got != NoToken {
		t.Errorf("got %v", got)
	}
}
