package evaluation

import (
	"iter"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/topology"
)

// Trace yields the demand of every cycle, as demand[class*nodes+node], and the last class's
// legitimate demand, as legit[node], in micro-units per second. The slices are valid until the
// next cycle.
type Trace = iter.Seq2[[]allocator.Rate, []allocator.Rate]

// Contended returns a case that consists of the first cycles of a contention scenario.
func Contended(s *contention.Scenario, t topology.Topology, limit int64, cycles int) Case {
	return Case{Name: s.Name, Title: s.Title, Spec: ContendedSpec(t, limit), Open: func(seed uint64) (Trace, error) {
		trace, err := s.Trace(t, limit, seed)
		return Cycles(trace, 0, cycles), err
	}}
}

// Cycles returns the given number of cycles of t, starting at first.
func Cycles(t *contention.Trace, first, cycles int) Trace {
	return func(yield func(demand, legit []allocator.Rate) bool) {
		demand, legit := make([]allocator.Rate, contention.Classes*t.Nodes()), make([]allocator.Rate, t.Nodes())
		for at := first; at < first+cycles; at++ {
			t.Cycle(at, demand)
			t.Legit(at, legit)
			if !yield(demand, legit) {
				return
			}
		}
	}
}

// ContendedSpec returns the budget that the contention scenarios are designed for. The high class
// reserves 60 %, divided among the nodes in proportion to demand. The low class reserves 40 %,
// divided max-min fairly.
func ContendedSpec(t topology.Topology, limit int64) *allocator.Spec {
	budget := allocator.Rate(limit) * allocator.Unit
	high := allocator.Rate(muldiv(budget, int64(contention.ReserveHighPPM), allocator.Whole))
	return &allocator.Spec{
		Budget: budget, Weights: t.Weights(), Mode: allocator.ClassFirst,
		Classes: []allocator.ClassSpec{
			{Name: "confirmed", Reservation: high, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole, Rule: allocator.Proportional},
			{Name: "uncleared", Reservation: budget - high, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole, Rule: allocator.MaxMin},
		},
	}
}
