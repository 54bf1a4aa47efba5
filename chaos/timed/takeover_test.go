package timed

import (
	"testing"

	"github.com/subak-io/subak/chaos"
)

func TestNoCheckFailsWithTakeoverAndEverySituationOccurs(t *testing.T) {
	r := Runner{Takeover: true}
	seen, own := make([]int64, len(r.Counters())), chaos.Counters(seenTakeover{})
	for seed := uint64(1); seed <= 7; seed++ {
		res := r.Run(seed, chaos.ModeOf(seed), roundSize)
		if res.Violation != nil {
			t.Fatal(r.Explain(seed, res.Mode, roundSize))
		}
		for i, n := range res.Seen {
			seen[i] += n
		}
	}
	for i, c := range own {
		if seen[len(seen)-len(own)+i] == 0 {
			t.Errorf("never happened: %s", c.Name)
		}
	}
}
