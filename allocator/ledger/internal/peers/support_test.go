package peers

import (
	"slices"
	"testing"
)

func TestSupportCoversExactlyItsBudgets(t *testing.T) {
	for _, budgets := range [][]int{nil, {0}, {6, 7}, {3, 40}} {
		s := NewSupport(budgets)
		for i := range 64 {
			if !s.Steady() || s.Covers(i) != slices.Contains(budgets, i) {
				t.Errorf("the support %x for %v covers %d: %v", s, budgets, i, s.Covers(i))
			}
		}
	}
}
