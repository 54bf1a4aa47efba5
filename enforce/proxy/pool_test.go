package proxy

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// In each period, every backend must get exactly its weighted share of the requests, and no more
// consecutive requests than the weights require.
func TestRoundRobinIsExactAndSmooth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := rapid.SliceOfN(rapid.IntRange(1, 60), 1, 6).Draw(t, "weights")
		table := roundRobin(weights)
		total, counts := 0, make([]int, len(weights))
		for _, w := range weights {
			total += w
		}
		for _, i := range table {
			counts[i]++
		}
		for i, w := range weights {
			if counts[i]*total != w*len(table) {
				t.Fatalf("weights %v give counts %v", weights, counts)
			}
		}
		// Smoothness: in any prefix of the table, each backend's count deviates from its exact
		// share by at most one request per backend.
		clear(counts)
		for n, i := range table {
			counts[i]++
			for j, w := range weights {
				if due := w * (n + 1); counts[j]*total > due+len(weights)*total || counts[j]*total < due-len(weights)*total {
					t.Fatalf("weights %v: %d has %d of %d after %d", weights, j, counts[j], due, n+1)
				}
			}
		}
	})
}

func TestRoundRobinTableStaysSmallForAnyWeights(t *testing.T) {
	table := roundRobin([]int{WeightMax, 1, WeightMax - 1})
	if len(table) > slotsMax+3 {
		t.Fatalf("%d entries", len(table))
	}
	for i := range uint16(3) {
		if !slices.Contains(table, i) {
			t.Errorf("backend %d is never used", i)
		}
	}
}
