package allocator

import (
	"errors"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func drawCredits(t *rapid.T, s *Spec) (credits []Rate) {
	for range s.Classes {
		credits = append(credits, magnitude(t, s.Budget, "earned")-magnitude(t, s.Budget, "spent"))
	}
	return credits
}

func runWithCredits(t *rapid.T, a *Allocator, demand, credits []Rate) []Rate {
	if err := a.SetCredits(credits); err != nil {
		t.Fatal(err)
	}
	return run(t, a, demand)
}

func TestCreditsKeepTheSumAndEveryLimitAndIdleNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(9, 5).draw(t)
		a, credits := sc.build(t), drawCredits(t, &sc.spec)
		plain := run(t, a, sc.demand)
		if !slices.Equal(plain, runWithCredits(t, a, sc.demand, make([]Rate, a.k))) || a.Repaid() {
			t.Fatal("credits of 0 changed the targets")
		}
		got := runWithCredits(t, a, sc.demand, credits)
		if total(got) != total(plain) {
			t.Fatalf("sum %d, want %d", total(got), total(plain))
		}
		for c, x := range got {
			if x < a.clampedDemand(c, 0) || x > max(plain[c], a.clampedDemand(c, sc.demand[c])) {
				t.Fatalf("cell %d goes from %d to %d", c, plain[c], x)
			}
		}
		for k, j := range a.classIndex {
			c, is, was := &a.classes[j], total(a.row(got, k)), total(a.row(plain, k))
			if is > was && is-c.reserve > c.borrowMax ||
				is < was && (c.preempts || is < c.protect || c.reserve-is > min(c.lendMax, max(-credits[k], 0))) {
				t.Fatalf("class %d goes from %d to %d: %+v", k, was, is, c)
			}
		}
	})
}

func TestSlightlyDifferentCreditsGiveSlightlyDifferentTargets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(9, 5).draw(t)
		a, credits, by := sc.build(t), drawCredits(t, &sc.spec), magnitude(t, sc.spec.Budget/100+1, "by")
		one := runWithCredits(t, a, sc.demand, credits)
		credits[rapid.IntRange(0, a.k-1).Draw(t, "class")] += by
		other := runWithCredits(t, a, sc.demand, credits)
		for k := range a.k {
			if d := total(a.row(one, k)) - total(a.row(other, k)); max(d, -d) > by+1 {
				t.Fatalf("class %d moves by %d for %d", k, d, by)
			}
		}
	})
}

// newForCredits returns three classes at one location, which reserve 40 each. Half of that is protected.
func newForCredits(t *testing.T, change func(*Spec)) *Allocator {
	class := ClassSpec{Reservation: 40, Lend: Whole, Borrow: Unlimited, Protect: Whole / 2}
	sc := scenario{spec: Spec{Budget: 120, Mode: ClassFirst, Weights: []int64{1}, Classes: []ClassSpec{class, class, class}}}
	change(&sc.spec)
	return sc.build(t)
}

func TestCreditsMoveCapacityToTheClassesThatHaveLent(t *testing.T) {
	plain := func(*Spec) {}
	flood := []Rate{100, 100, 40}
	for name, c := range map[string]struct {
		change                func(*Spec)
		demand, credits, want []Rate
	}{
		"as much as the credits say":     {plain, flood, []Rate{-10, 10, 0}, []Rate{30, 50, 40}},
		"never the protected share":      {plain, flood, []Rate{math.MinInt64, math.MaxInt64, 0}, []Rate{20, 60, 40}},
		"no more than is demanded":       {plain, []Rate{100, 45, 40}, []Rate{-10, 10, 0}, []Rate{35, 45, 40}},
		"a reservation only for a debt":  {plain, flood, []Rate{0, 10, 0}, []Rate{40, 40, 40}},
		"a loan even without a debt":     {plain, []Rate{100, 100, 0}, []Rate{0, 10, 0}, []Rate{75, 45, 0}},
		"within the limit on lending":    {func(s *Spec) { s.Classes[0].Lend = Whole / 10 }, flood, []Rate{-10, 10, 0}, []Rate{36, 44, 40}},
		"within the limit on borrowing":  {func(s *Spec) { s.Classes[1].Borrow = Whole / 10 }, flood, []Rate{-10, 10, 0}, []Rate{36, 44, 40}},
		"not from a class that preempts": {func(s *Spec) { s.Classes[2].Preempts = true }, flood, []Rate{0, 10, -10}, []Rate{40, 40, 40}},
		"not from a class with insurance": {func(s *Spec) { s.InsurancePPM = Whole / 10 },
			[]Rate{30, 100, 40}, []Rate{-30, 30, 0}, []Rate{33, 47, 40}},
		"not from a class with headroom": {func(s *Spec) { s.Classes[1].Borrow, s.Classes[0].Lend = Whole, Whole/4 },
			[]Rate{0, 100, 40}, []Rate{-30, 30, 0}, []Rate{30, 50, 40}},
	} {
		a := newForCredits(t, c.change)
		without := run(t, a, c.demand)
		if err := a.SetCredits(c.credits); err != nil {
			t.Fatal(err)
		}
		if got := run(t, a, c.demand); !slices.Equal(got, c.want) || a.Repaid() == slices.Equal(c.want, without) {
			t.Errorf("%s: got %v, want %v; without credits %v; Repaid is %v", name, got, c.want, without, a.Repaid())
		}
		for k, target := range c.want {
			if got := a.Lent(k); got != 40-target {
				t.Errorf("%s: class %d has lent %d, want %d", name, k, got, 40-target)
			}
		}
	}
}

func TestExplainShowsWhatCreditsHaveMoved(t *testing.T) {
	a := newForCredits(t, func(*Spec) {})
	if err := a.SetCredits([]Rate{-15, 10, 10}); err != nil {
		t.Fatal(err)
	}
	for k, want := range []struct {
		credits, target Rate
		reason          Reason
	}{{-15, 25, Repaying}, {5, 45, DemandMet}, {10, 50, BudgetUsed}} {
		e, err := a.Explain(k, 0, []Rate{100, 45, 100})
		if err != nil || e.Credits != want.credits || e.Target != want.target || e.Reason != want.reason {
			t.Errorf("class %d: got %+v and %v, want %+v", k, e, err, want)
		}
	}
}

func TestSetCreditsNeedsARateForEachClass(t *testing.T) {
	if err := newForCredits(t, func(*Spec) {}).SetCredits([]Rate{1, 2}); !errors.Is(err, ErrShape) {
		t.Errorf("got %v", err)
	}
}
