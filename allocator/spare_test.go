package allocator

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// bothRounds returns the targets before and after ShareSpare, for a random second demand.
func bothRounds(t *rapid.T, sc scenario) (a *Allocator, first, got, second []Rate) {
	a = sc.build(t)
	first = run(t, a, sc.demand)
	for range first {
		second = append(second, rapid.SampledFrom([]Rate{0, 0, -1, math.MaxInt64, magnitude(t, sc.spec.Budget, "some")}).Draw(t, "second"))
	}
	got = slices.Clone(first)
	a.ShareSpare(got, sc.demand, second)
	return a, first, got, second
}

func TestSecondDemandKeepsTheSumAndEveryLimitAndTakesNothingFromTheFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(9, 5).draw(t)
		a, first, got, second := bothRounds(t, sc)
		if total(got) != total(first) {
			t.Fatalf("sum %d, want %d", total(got), total(first))
		}
		for c, x := range got {
			least, maximum := min(first[c], a.clampedDemand(c, sc.demand[c])), max(first[c], a.clampedDemand(c, addSaturating(sc.demand[c], max(second[c], 0))))
			if x < least || x > maximum || second[c] <= 0 && x > first[c] {
				t.Fatalf("cell %d: %d after %d, want %d to %d", c, x, first[c], least, maximum)
			}
		}
		for k, j := range a.classIndex {
			c, is, was := &a.classes[j], total(a.row(got, k)), total(a.row(first, k))
			if is > was && is-c.reserve > c.borrowMax || was-is > c.lendMax-c.lent {
				t.Fatalf("class %d goes from %d to %d: %+v", k, was, is, c)
			}
		}
	})
}

func TestWithoutSecondDemandNoTargetMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(9, 5).draw(t)
		a := sc.build(t)
		want := run(t, a, sc.demand)
		got := slices.Clone(want)
		a.ShareSpare(got, sc.demand, make([]Rate, len(got)))
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestOnlyTheMarginIdlesWhileSecondDemandIsUnmet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := unlimited(9, 5).draw(t)
		_, _, got, second := bothRounds(t, sc)
		idle, unmet := Rate(0), false
		for c, x := range got {
			both := addSaturating(sc.demand[c], max(second[c], 0))
			idle, unmet = idle+max(0, x-both), unmet || x < both
		}
		if margin := total(sc.demand)/marginOfDemand + sc.inForce()/marginOfBase; unmet && idle > margin {
			t.Fatalf("%d idle, want at most %d", idle, margin)
		}
	})
}
