package allocator

import (
	"slices"
	"testing"
)

func TestAClassDoesNotLoseBothALoanAndThePreemptedAmount(t *testing.T) {
	for _, mode := range []Mode{ClassFirst, PoolFirst} {
		for _, c := range []struct {
			firstPreempts bool
			demand, want  []Rate
		}{
			{false, []Rate{100, 40, 30}, []Rate{30, 40, 30}},
			{false, []Rate{100, 40, 50}, []Rate{30, 40, 30}},
			{false, []Rate{100, 40, 10}, []Rate{50, 40, 10}},
			{false, []Rate{100, 20, 30}, []Rate{50, 20, 30}},
			{true, []Rate{100, 40, 30}, []Rate{80, 20, 0}},
		} {
			sc := scenario{spec: Spec{Budget: 100, Mode: mode, Weights: []int64{1}, Classes: []ClassSpec{
				{Reservation: 30, Borrow: Unlimited, Protect: Whole, Preempts: c.firstPreempts},
				{Reservation: 20, Borrow: Unlimited, Protect: Whole, Preempts: true},
				{Reservation: 50, Lend: Unlimited, Rule: MaxMin},
			}}}
			if got := run(t, sc.build(t), c.demand); !slices.Equal(got, c.want) {
				t.Errorf("mode %d, %+v: got %v", mode, c, got)
			}
		}
	}
}

// drawContended makes a scenario in which the classes have similar sizes and often preempt. The
// general generator spreads sizes so widely that lending and preemption seldom interact.
func (m *mixer) drawContended() scenario {
	pick := func(values ...PPM) PPM { return values[m.below(int64(len(values)))] }
	sc := scenario{spec: Spec{
		Mode: []Mode{ClassFirst, PoolFirst}[m.below(2)], Weights: []int64{1, 1},
		InsurancePPM: pick(0, 0, Whole/4), Headroom: HeadroomOwnerKeeps,
	}}
	for range 3 + m.below(4) {
		reserve := 100 + 100*m.below(9)
		sc.spec.Budget += Rate(reserve)
		sc.spec.Classes = append(sc.spec.Classes, ClassSpec{
			Reservation: Rate(reserve), Lend: pick(Unlimited, Unlimited, 0, Whole/4), Borrow: pick(Unlimited, Unlimited, Whole/2),
			Protect: pick(0, 0, Whole/2, Whole), Preempts: m.below(5) < 2, Rule: MaxMin,
		})
		sc.demand = append(sc.demand, Rate(m.below(reserve*5/4)), Rate(m.below(reserve*5/4)))
	}
	return sc
}
