//go:build slow

package allocator

import (
	"math"
	"slices"
	"testing"
)

func TestEdgesEqualTheSlowReference(t *testing.T) {
	uniform := func(n, k int, budget Rate, rule Rule) Spec {
		s := Spec{Budget: budget, Weights: slices.Repeat([]int64{1}, n)}
		parts, _ := LargestRemainder(budget, slices.Repeat([]int64{1}, k))
		for _, r := range parts {
			s.Classes = append(s.Classes, ClassSpec{Reservation: r, Lend: Unlimited, Borrow: Unlimited, Protect: Whole, Rule: rule})
		}
		return s
	}
	for _, rule := range bothRules {
		for _, headroom := range allHeadrooms {
			for _, c := range []struct {
				name      string
				n, k      int
				budget    Rate
				demand    func(cell int) Rate
				ceilings  []Rate
				insurance PPM
			}{
				{"one cell", 1, 1, 1, func(int) Rate { return 5 }, nil, 0},
				{"one location, 64 classes", 1, 64, 1000, func(c int) Rate { return Rate(c) }, nil, 0},
				{"64 classes, flooded", 3, 64, 1000, func(c int) Rate { return Rate(c % 7 * 10) }, nil, 200_000},
				{"no demand", 5, 3, 1001, func(int) Rate { return 0 }, nil, 0},
				{"all remainders equal", 90, 2, 1000, func(int) Rate { return 100 }, nil, 0},
				{"fewer units than cells", 50, 2, 7, func(c int) Rate { return Rate(c % 2) }, nil, 0},
				{"largest budget", 4, 2, math.MaxInt64, func(c int) Rate { return Rate(c) << 58 }, nil, 0},
				{"largest demand", 2, 2, 1 << 62, func(c int) Rate { return 1<<61 - Rate(c) }, nil, 0},
				{"tiny budget, largest demand", 2, 2, 3, func(c int) Rate { return 1<<61 - Rate(c) }, nil, 0},
				{"insured largest demand", 2, 2, 1 << 62, func(c int) Rate { return 1<<60 - Rate(c) }, nil, Whole},
				{"all ceilings 0", 3, 2, 900, func(c int) Rate { return 100 }, []Rate{0, 0, 0}, 0},
				{"one live location", 3, 2, 900, func(c int) Rate { return 100 * Rate(c) }, []Rate{0, 300, 0}, 0},
				{"ceilings above the bases", 3, 2, 900, func(c int) Rate { return 100 * Rate(c) }, []Rate{1000, 5000, 1}, 0},
				{"largest ceilings", 2, 2, 900, func(c int) Rate { return 1 << 60 }, []Rate{1 << 62, 1<<62 - 1}, 0},
			} {
				t.Run(c.name, func(t *testing.T) {
					s := uniform(c.n, c.k, c.budget, rule)
					s.Headroom, s.InsurancePPM = headroom, c.insurance
					sc := scenario{spec: s, ceilings: c.ceilings}
					for cell := range c.n * c.k {
						sc.demand = append(sc.demand, c.demand(cell))
					}
					check(t, sc)
				})
			}
		}
	}
}
