// Package drf divides several resources by dominant resource fairness (Ghodsi et al., NSDI 2011):
// weighted max-min fairness on the largest fraction that each tenant takes of any resource.
//
// Its API may change at any time.
//
// The functions are pure and exact. They compute the allocation to which fair classes converge when
// requests are charged to several budgets; admission itself does not call them.
package drf

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
)

// Tenant is one tenant's demand.
type Tenant struct {
	Cost   []int64 // of one request, by resource; at least one is positive
	Weight int64   // 0 means 1
	Wants  int64   // the maximum number of requests; 0 means unlimited
}

// steps returns the dominant share of one request of each tenant, divided by its weight.
func steps(capacity []int64, tenants []Tenant) ([]*big.Rat, error) {
	if len(capacity) == 0 || slices.Min(capacity) < 1 {
		return nil, errors.New("drf: want at least one resource, and a positive capacity for each")
	}
	out := make([]*big.Rat, len(tenants))
	for i, t := range tenants {
		if len(t.Cost) != len(capacity) || slices.Min(t.Cost) < 0 || slices.Max(t.Cost) == 0 || t.Weight < 0 || t.Wants < 0 {
			return nil, fmt.Errorf("drf: tenant %d: want %d costs that are not all 0, and no negative number", i, len(capacity))
		}
		maximum := new(big.Rat)
		for r, cost := range t.Cost {
			if part := big.NewRat(cost, capacity[r]); part.Cmp(maximum) > 0 {
				maximum = part
			}
		}
		out[i] = maximum.Quo(maximum, rat(max(t.Weight, 1)))
	}
	return out, nil
}

func rat(n int64) *big.Rat { return big.NewRat(n, 1) }

func times(x *big.Rat, n int64) *big.Rat { return new(big.Rat).Mul(x, rat(n)) }

// Divisible returns the number of requests allocated to each tenant when fractions are allowed, as
// in a rate. No tenant gains by misstating its costs.
func Divisible(capacity []int64, tenants []Tenant) ([]*big.Rat, error) {
	step, err := steps(capacity, tenants)
	if err != nil {
		return nil, err
	}
	// Raise the dominant shares of all tenants together. Each pass finds the tenant that has to
	// stop first, because a resource or its demand is exhausted, and makes its allocation final.
	got := make([]*big.Rat, len(tenants))
	for range tenants {
		first, lowest := -1, (*big.Rat)(nil)
		stops := func(i int, level *big.Rat) {
			if first < 0 || level.Cmp(lowest) < 0 {
				first, lowest = i, level
			}
		}
		for r := range capacity {
			left := rat(capacity[r])
			slope := new(big.Rat)
			user := -1
			for i, t := range tenants {
				if got[i] != nil {
					left.Sub(left, times(got[i], t.Cost[r]))
				} else if t.Cost[r] > 0 {
					slope, user = slope.Add(slope, new(big.Rat).Quo(rat(t.Cost[r]), step[i])), i
				}
			}
			if user >= 0 {
				stops(user, left.Quo(left, slope))
			}
		}
		for i, t := range tenants {
			if got[i] == nil && t.Wants > 0 {
				stops(i, times(step[i], t.Wants))
			}
		}
		got[first] = lowest.Quo(lowest, step[first])
	}
	return got, nil
}

// Whole allocates indivisible requests one at a time, each to the tenant with the lowest dominant
// share whose request still fits; the earlier tenant wins a tie. A tenant can gain by misstating
// its costs. The running time grows with the number of requests.
func Whole(capacity []int64, tenants []Tenant) ([]int64, error) {
	step, err := steps(capacity, tenants)
	if err != nil {
		return nil, err
	}
	got, left := make([]int64, len(tenants)), slices.Clone(capacity)
	for {
		next, lowest := -1, (*big.Rat)(nil)
		for i, t := range tenants {
			if t.Wants > 0 && got[i] == t.Wants || !fits(t.Cost, left) {
				continue
			}
			if share := times(step[i], got[i]); next < 0 || share.Cmp(lowest) < 0 {
				next, lowest = i, share
			}
		}
		if next < 0 {
			return got, nil
		}
		got[next]++
		for r, cost := range tenants[next].Cost {
			left[r] -= cost
		}
	}
}

func fits(cost, left []int64) bool {
	return slices.EqualFunc(cost, left, func(c, l int64) bool { return c <= l })
}
