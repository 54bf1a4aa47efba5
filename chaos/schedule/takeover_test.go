package schedule

import (
	"testing"

	"github.com/subak-io/subak/internal/sim"
)

func TestNoSeedWithTakeoverBreaksTheBudgetAndEverySituationOccurs(t *testing.T) {
	r := NewTakeover("")
	var seen [takeoverCounterEnd]int64
	for seed := uint64(1); seed <= 100; seed++ {
		res := r.Run(seed, sim.ModeOf(seed), steps)
		if res.Violation != nil {
			t.Fatal(r.Explain(seed, res.Mode, steps))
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

// In this seed, one of four members has no memory. During the recovery another one learns
// that its clock was set back, and starts over without memory too.
func TestRecoveryIsNotPromisedOnceHalfHaveLostTheirMemory(t *testing.T) {
	const seed = 921130
	res := NewTakeover("").Run(seed, sim.ModeOf(seed), 1000)
	if res.Violation != nil || res.Seen[sawHealed] != 1 || res.Seen[sawHealChecked] != 0 {
		t.Errorf("violation %v, %d recoveries begun, %d complete", res.Violation, res.Seen[sawHealed], res.Seen[sawHealChecked])
	}
}
