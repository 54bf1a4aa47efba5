//go:build slow

package mixed

import "testing"

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	for seed := range uint64(30) {
		a, b := Runner{}.Run(seed, 0, Faults), Runner{}.Run(seed, 0, Faults)
		if a.Hash != b.Hash {
			t.Errorf("seed %d: traces %x and %x", seed, a.Hash, b.Hash)
		}
	}
}
