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

// The classes reserve 640 each at one location, so an idle class withholds a margin of 10.
func TestSecondDemandLeavesTheMarginTheInsuranceAndTheBorrowingLimit(t *testing.T) {
	const much = 10_000
	for name, c := range map[string]struct {
		insurance, borrow    PPM
		demand, second, want []Rate
	}{
		"a sixty-fourth of the base":       {0, Unlimited, []Rate{0, 640}, []Rate{0, much}, []Rate{10, 1270}},
		"and a sixteenth of the demand":    {0, Unlimited, []Rate{160, 640}, []Rate{0, much}, []Rate{180, 1100}},
		"and the insurance":                {Whole, Unlimited, []Rate{160, 640}, []Rate{0, much}, []Rate{340, 940}},
		"which only class 0 has":           {Whole, Unlimited, []Rate{320, 0}, []Rate{much, 0}, []Rate{1270, 10}},
		"both rounds count as borrowing":   {0, Whole / 2, []Rate{0, 740}, []Rate{0, much}, []Rate{320, 960}},
		"the insurance counts as that too": {Whole / 2, Whole / 2, []Rate{600, 0}, []Rate{much, 0}, []Rate{960, 320}},
	} {
		class := ClassSpec{Reservation: 640, Lend: Whole, Borrow: c.borrow}
		s := Spec{Budget: 1280, Mode: ClassFirst, Weights: []int64{1}, Classes: []ClassSpec{class, class}, InsurancePPM: c.insurance}
		a := (&scenario{spec: s}).build(t)
		got := run(t, a, c.demand)
		a.ShareSpare(got, c.demand, c.second)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
