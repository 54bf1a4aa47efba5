package evaluation

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// sharer holds the state of one method while it allocates one budget.
type sharer struct {
	serving
	method  *Method
	spec    allocator.Spec
	global  *allocator.Allocator
	base    []allocator.Rate       // base share of every cell, ordered by class
	local   []*allocator.Allocator // one allocator per location, created on first use by perLocation
	history history
}

// start applies the method's settings to a budget, and returns a sharer for it.
func (m *Method) start(budget *allocator.Spec) (s *sharer, err error) {
	s = &sharer{serving: serving{nodes: len(budget.Weights)}, method: m, spec: *budget}
	s.spec.Classes = slices.Clone(budget.Classes)
	if m.change != nil {
		m.change(&s.spec)
	}
	if s.global, err = allocator.New(s.spec); err != nil {
		return nil, err
	}
	for c := range len(budget.Classes) * s.nodes {
		s.base = append(s.base, s.global.Base(c/s.nodes, c%s.nodes))
		if m.Revocable {
			s.guard = append(s.guard, allocator.Rate(muldiv(s.base[c], m.guardPPM, allocator.Whole)))
		}
	}
	return s, nil
}

// share computes every cell's target from the demand.
func (s *sharer) share(target, demand []allocator.Rate) error {
	if s.method.estimate != nil {
		demand = s.history.forecast(s.method.estimate, demand, s.nodes)
	}
	if s.method.rule != nil {
		return s.method.rule(s, target, demand)
	}
	return s.global.Allocate(target, demand)
}

// rule computes targets by an algorithm that Subak's allocator does not implement.
type rule func(s *sharer, target, demand []allocator.Rate) error

// static gives the same targets in every cycle.
func static(s *sharer, target, _ []allocator.Rate) error {
	copy(target, s.base)
	return nil
}

// perLocation allocates each location separately. Its classes lend to each other, but no capacity
// moves between locations (the paper's level 1 is off).
func perLocation(s *sharer, target, demand []allocator.Rate) (err error) {
	clear(target)
	if s.local == nil {
		s.local = make([]*allocator.Allocator, s.nodes)
	}
	own := make([]allocator.Rate, len(s.spec.Classes))
	for i := range s.nodes {
		if s.local[i] == nil {
			one := s.location(i)
			if one.Budget == 0 {
				continue
			}
			if s.local[i], err = allocator.New(one); err != nil {
				return fmt.Errorf("location %d: %w", i, err)
			}
		}
		for k := range own {
			own[k] = demand[k*s.nodes+i]
		}
		if err := s.local[i].Allocate(own, slices.Clone(own)); err != nil {
			return err
		}
		for k, r := range own {
			target[k*s.nodes+i] = r
		}
	}
	return nil
}

// location returns a single-node budget that consists of the base shares of location i.
func (s *sharer) location(i int) allocator.Spec {
	one := s.spec
	one.Weights = []int64{1}
	one.Floors = cellsOf(one.Floors, i)
	one.Caps = cellsOf(one.Caps, i)
	one.Classes, one.Budget = slices.Clone(one.Classes), 0
	for k := range one.Classes {
		one.Classes[k].Reservation = s.global.Base(k, i)
		one.Budget += s.global.Base(k, i)
	}
	return one
}

// cellsOf returns the floors or caps of location i.
func cellsOf(bounds [][]allocator.Rate, i int) [][]allocator.Rate {
	column := slices.Clone(bounds)
	for k, row := range bounds {
		if row != nil {
			column[k] = row[i : i+1]
		}
	}
	return column
}

// maxmin allocates max-min fairly (by water-filling) over all cells, weighted by their base shares
// and ignoring class priority. Any surplus is split in proportion to the base shares.
func maxmin(s *sharer, target, demand []allocator.Rate) error {
	left, open := s.spec.Budget, slices.Clone(s.base) // open: the weights of the cells whose demand is not yet met
	clear(target)
	for settled := true; settled; {
		settled = false
		level, sum := left, sumOf(open) // fixed for this pass, although the loop below changes left and open
		for c, d := range demand {
			if open[c] > 0 && d <= allocator.Rate(muldiv(level, open[c], sum)) {
				target[c] = d
				open[c] = 0
				settled = true
				left -= d
			}
		}
	}
	if sumOf(open) == 0 {
		open = s.base
	}
	part := make([]allocator.Rate, len(target))
	apportion(part, open, left)
	addTo(target, part)
	return nil
}

// fill serves the same fraction of every demand from a budget, and splits any surplus by weight.
func fill[W ~int64](target, demand []allocator.Rate, budget allocator.Rate, weights []W) {
	if sum := sumOf(demand); sum < budget {
		apportion(target, weights, budget-sum)
		addTo(target, demand)
	} else {
		apportion(target, demand, budget)
	}
}

// byDemand maximizes throughput and serves the same fraction of the demand of every class at every
// location. Among the allocations with maximum throughput, this one favours neither class.
func byDemand(s *sharer, target, demand []allocator.Rate) error {
	fill(target, demand, s.spec.Budget, demand)
	return nil
}

// perClass maximizes each class's throughput within its own reservation. Any surplus is split by
// weight.
func perClass(s *sharer, target, demand []allocator.Rate) error {
	for k, class := range s.spec.Classes {
		fill(target[k*s.nodes:][:s.nodes], demand[k*s.nodes:][:s.nodes], class.Reservation, s.spec.Weights)
	}
	return nil
}

// ranked returns a rule that serves the classes one after another and ignores reservations. In
// order of priority, it gives the first class the most that any maximum-throughput allocation can;
// in reverse order, the least. Unused capacity goes to the class served first.
func ranked(reverse bool) rule {
	return func(s *sharer, target, demand []allocator.Rate) error {
		left, classes := s.spec.Budget, len(s.spec.Classes)
		row := func(v []allocator.Rate, k int) []allocator.Rate {
			if reverse {
				k = classes - 1 - k
			}
			return v[k*s.nodes:][:s.nodes]
		}
		for k := range classes {
			sum := min(left, sumOf(row(demand, k)))
			apportion(row(target, k), row(demand, k), sum)
			left -= sum
		}
		headroom := make([]allocator.Rate, s.nodes)
		apportion(headroom, row(demand, 0), left)
		addTo(row(target, 0), headroom)
		return nil
	}
}
