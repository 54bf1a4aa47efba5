package bucket

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// flood returns how many single units a class gets before its first refusal.
func flood(g *Group, now int64, class int) (admitted int64) {
	for g.decide(now, class, 1).OK {
		admitted++
	}
	return admitted
}

func TestALowerBorrowerLeavesMoreOfTheLendersUpperHalf(t *testing.T) {
	for _, c := range []struct {
		rates []int64
		class int
		want  int64
	}{
		{[]int64{0, 0, 100}, 0, 50},
		{[]int64{0, 0, 100}, 1, 25},
		{[]int64{100, 0, 0}, 1, 50},
		{[]int64{100, 0, 0}, 2, 25},
		{[]int64{0, 0, 6}, 1, 2}, // at least two requests
		{[]int64{0, 0, 2}, 1, 1}, // but nothing of the lower half
	} {
		if got := flood(earning(lending(3), c.rates...), filled, c.class); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestTheLowestClassThatMayLendPays(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*Group)
		want    int
	}{
		"both may":             {func(*Group) {}, 2},
		"suspended":            {func(g *Group) { g.SuspendLending(2, filled+1) }, 1},
		"no longer suspended":  {func(g *Group) { g.SuspendLending(2, filled-1) }, 2},
		"collects for a claim": {func(g *Group) { g.Waiters(2).Place(&Claim{Units: 50}) }, 1},
	} {
		g := earning(lending(3), 0, 10, 10)
		c.prepare(g)
		if got := g.decide(filled, 0, 1); got.From != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestCheckSubtractsWhatTheSameCallHasAlreadyTaken(t *testing.T) {
	v := earning(Config{}, 10, 10).At(filled)
	for _, c := range []struct {
		class, budget int64
		want          cause.Cause
	}{{7, 17, cause.None}, {8, 8, cause.Class}, {0, 18, cause.Budget}, {MaxCost, MaxCost, cause.Class}} {
		earlier := map[int]int64{0: c.class * Unit, Budget: c.budget * Unit}
		if _, got := v.Check(0, 3, func(k int) int64 { return earlier[k] }); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestTheBudgetHoldsASecondRequestOnlyIfSeveralClassesShareItsRate(t *testing.T) {
	for _, c := range []struct {
		cfg   Config
		rates []int64
		want  int64
	}{{lending(2), []int64{1, 1}, 20}, {lending(2), []int64{0, 2}, 10}, {Config{}, []int64{1, 1}, 10}} {
		c.cfg.Largest = 10
		if got := sizesOf(earning(c.cfg, c.rates...), 0)[0]; got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestABucketIsNearlyFullOnlyIfClassAndBudgetBothAre(t *testing.T) {
	for _, c := range []struct {
		own, other int64
		want       bool
	}{{9, 320, true}, {10, 0, false}, {0, 330, false}} {
		g := earning(Config{}, 320, 320)
		g.Forfeit(filled, 0, c.own)
		g.Forfeit(filled, 1, c.other)
		if got := g.NearlyFull(filled, 0, 1); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// A flood must not slow down the requests of other classes, so each refusal after the first is read from the cache.
func TestARefusalIsCachedUntilTheFirstTokenThatTheClassCouldGet(t *testing.T) {
	const ms = int64(time.Millisecond)
	for _, c := range []struct {
		name  string
		cfg   Config
		rates []int64
		until int64
	}{
		{"its own", Config{}, []int64{10, 100}, 100 * ms},
		{"a lender's", lending(2), []int64{10, 100}, 10 * ms},
		{"its own, beside a slow lender", lending(2), []int64{100, 10}, 10 * ms},
		{"it may not borrow", Config{Lends: []bool{true, true}, Borrows: []bool{false, true}}, []int64{10, 100}, 100 * ms},
		{"the other may not lend", Config{Lends: []bool{true, false}, Borrows: []bool{true, true}}, []int64{10, 100}, 100 * ms},
		{"no share", lending(2), []int64{0, 100}, 10 * ms},
	} {
		g := earning(c.cfg, c.rates...)
		flood(g, filled, 0)
		cached := func(after int64) bool { return g.Stripe(0).CachedRefusal(g, filled+after, 2) != cause.None }
		if !cached(c.until-ms) || cached(c.until+ms) {
			t.Errorf("%s: cached before %t, and after %t", c.name, cached(c.until-ms), cached(c.until+ms))
		}
	}
}

func TestCountsTellFirstAttemptsFromRetriesAndNeverDecrease(t *testing.T) {
	g := earning(Config{}, 100)
	c := g.Stripe(0)
	c.CountAdmitted(g, 1, false, false)
	c.CountAdmitted(g, 20, true, true)
	c.CountRefused(g, 300, false)
	c.CountRefused(g, 4000, true)
	want := Counts{Offered: 301, Admitted: 21, Refused: 4300, Borrowed: 20, Retries: 4020}
	before := g.Counts(0)
	g.Adjust(filled, 0, 0, -10)
	if after := g.succeed(filled, Config{Classes: 1}); before != want || after.Counts(0) != want || after.Exact(0).Admitted != 11 || after.FirstAdmitted(0) != 21 {
		t.Errorf("got %+v, and %+v after a refund and a reload, want %+v", before, after.Counts(0), want)
	}
}

func TestACostIsBoundedToWhatABucketCanHold(t *testing.T) {
	for cost, want := range map[int64]int64{-1: 0, 5: 5, forever: MaxCost} {
		if got := BoundCost(cost); got != want {
			t.Errorf("%d: got %d", cost, got)
		}
	}
}
