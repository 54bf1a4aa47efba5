//go:build slow

package allocator

import (
	"slices"
	"testing"
)

func TestLaws6And9HoldWhereLendingAndPreemptionInteract(t *testing.T) {
	const rounding = 3
	m := mixer(9)
	for range 5000 {
		sc := m.drawContended()
		a := sc.build(t)
		honest := run(t, a, sc.demand)
		for c, demand := range sc.demand {
			inflated := slices.Clone(sc.demand)
			inflated[c] += Rate(m.below(600))
			if got := run(t, a, inflated)[c]; min(got, demand) > honest[c] || got < honest[c]-rounding {
				t.Fatalf("%+v: cell %d gets %d for a demand of %d, and %d for %d", sc, c, honest[c], demand, got, inflated[c])
			}
		}
		if want, _ := refAllocate(sc.spec, nil, sc.demand); !slices.Equal(honest, want) {
			t.Fatalf("%+v: got %v, want %v", sc, honest, want)
		}
	}
}
