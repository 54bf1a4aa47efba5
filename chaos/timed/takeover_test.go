package timed

import (
	"testing"

	"github.com/subak-io/subak/internal/sim"
)

func TestNoCheckerObjectsToTakeoverAndEverySituationOccurs(t *testing.T) {
	r := NewTakeover()
	var seen [takeoverCounterEnd]int64
	for seed := uint64(1); seed <= 7; seed++ {
		res := r.Run(seed, sim.ModeOf(seed), roundSize)
		if res.Violation != nil {
			t.Fatal(r.Explain(seed, res.Mode, roundSize))
		}
		for i, n := range res.Seen {
			seen[i] += n
		}
	}
	for i, c := range takeoverCounters() {
		if seen[counterCount+i] == 0 {
			t.Errorf("never happened: %s", c.Name)
		}
	}
}
