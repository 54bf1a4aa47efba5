package allocator

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

// smallScenario draws rates of similar size. The limits, caps and demands of a scenario then often bind
// together, which is rare among rates of any magnitude.
func smallScenario(r *rand.Rand) scenario {
	n, k := 1+r.IntN(3), 2+r.IntN(3)
	share := func() PPM { return []PPM{0, Whole / 4, Whole, Whole}[r.IntN(4)] }
	sc := scenario{spec: Spec{Mode: Mode(r.IntN(3)), Headroom: Headroom(r.IntN(3)), InsurancePPM: share() * r.Int64N(2)}}
	s := &sc.spec
	for range n {
		s.Weights = append(s.Weights, 1+r.Int64N(3))
	}
	capped := r.IntN(2) == 0
	for range k {
		c := ClassSpec{Reservation: 1 + Rate(r.IntN(60)), Lend: share(), Borrow: 2 * share(), Protect: share(), Preempts: r.IntN(3) == 0}
		s.Classes = append(s.Classes, c)
		s.Budget += c.Reservation
		var caps []Rate
		for range n {
			sc.demand = append(sc.demand, Rate(r.IntN([]int{1, 10, 30, 90}[r.IntN(4)])))
			caps = append(caps, []Rate{-1, Rate(r.IntN(40))}[r.IntN(2)])
		}
		if capped {
			s.Caps = append(s.Caps, caps)
		}
	}
	if r.IntN(3) == 0 {
		for range n {
			sc.ceilings = append(sc.ceilings, Rate(r.IntN(2)*r.IntN(90)))
		}
	}
	return sc
}

func TestAllocateEqualsTheSlowReferenceWhereManyLimitsBind(t *testing.T) {
	for seed := range tier.Pick[uint64](2000, 10_000, 50_000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { check(t, smallScenario(rand.New(rand.NewPCG(seed, 0)))) })
	}
}

// In mode Paper, the caps of two lenders decide whose spare capacity is lent first.
func TestPaperEqualsTheSlowReferenceWhereCappedClassesLend(t *testing.T) {
	for seed := range tier.Pick[uint64](400, 2000, 10_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		sc := scenario{spec: Spec{Budget: 120, Mode: Paper, Headroom: Headroom(r.IntN(3)), Weights: []int64{1, 1}}}
		for range 2 {
			sc.spec.Classes = append(sc.spec.Classes, ClassSpec{Reservation: 50, Lend: Whole})
			sc.spec.Caps = append(sc.spec.Caps, []Rate{Rate(r.IntN(50)), Rate(r.IntN(50))})
			sc.demand = append(sc.demand, Rate(r.IntN(2)*r.IntN(30)), Rate(r.IntN(30)))
		}
		sc.spec.Classes = append(sc.spec.Classes, ClassSpec{Reservation: 20, Borrow: Unlimited})
		sc.spec.Caps = append(sc.spec.Caps, nil)
		sc.demand = append(sc.demand, 20, Rate(r.IntN(40)))
		if r.IntN(2) == 0 {
			sc.ceilings = []Rate{Rate(r.IntN(2) * 60), 60}
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { check(t, sc) })
	}
}

// With such rates, the quotient from the reciprocal is often one too low, and must be corrected.
func TestAllocateEqualsTheSlowReferenceForTheLargestRates(t *testing.T) {
	const reservation = 1 << 61
	for seed := range tier.Pick[uint64](100, 1000, 10_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		sc := scenario{spec: Spec{Budget: reservation, Classes: []ClassSpec{{Reservation: reservation}}}}
		for range 3 {
			sc.spec.Weights = append(sc.spec.Weights, 1+r.Int64N(reservation))
			sc.demand = append(sc.demand, Rate(r.Int64N(reservation)))
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { check(t, sc) })
	}
}
