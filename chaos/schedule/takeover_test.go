package schedule

import (
	"testing"

	"github.com/subak-io/subak/chaos"
)

func TestNoSeedWithTakeoverBreaksTheBudgetAndEverySituationOccurs(t *testing.T) {
	r := New(Options{Takeover: true})
	seen, own := make([]int64, len(r.Counters())), chaos.Counters(seenTakeover{})
	for seed := uint64(1); seed <= 100; seed++ {
		res := r.Run(seed, chaos.ModeOf(seed), steps)
		if res.Violation != nil {
			t.Fatal(r.Explain(seed, res.Mode, steps))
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

// In this seed, one of four members has lost its state. During the recovery a second member detects
// that its clock was set back, and also discards its state.
func TestRecoveryIsNotPromisedOnceHalfHaveLostTheirState(t *testing.T) {
	const seed = 921130
	ad := New(Options{Takeover: true}).adversary(seed, chaos.ModeOf(seed), nil)
	ad.run(1000)
	if w := ad.w; w.failed != nil || w.seen.Healed != 1 || w.seen.HealChecked != 0 {
		t.Errorf("violation %v, %d recoveries begun, %d complete", w.failed, w.seen.Healed, w.seen.HealChecked)
	}
}
