package sharedbucket_test

import (
	"testing"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// An account passes a capacity to its buckets only if it differs from the last one.
func TestCapacitiesThatDifferInAnyFieldAreNotEqual(t *testing.T) {
	capacities := []*sharedbucket.Capacity{
		nil, {}, {Own: 1}, {Parts: []int64{1}}, {Borrowed: []sharedbucket.BorrowedCapacity{{Until: 1}}},
		{Deadlines: []int64{1}}, {MinSize: 1}, {Whole: 1}, {Burst: 1},
	}
	for i, a := range capacities {
		for j, b := range capacities {
			if a.Equal(b) != (i == j) {
				t.Errorf("%+v equals %+v: %v", a, b, a.Equal(b))
			}
		}
	}
}
