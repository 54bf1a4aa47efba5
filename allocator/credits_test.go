package allocator

import (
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
