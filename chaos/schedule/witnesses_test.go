package schedule

import (
	"os"
	"testing"

	"github.com/subak-io/subak/chaos"
)

func replayFile(t *testing.T, name, profile string, seed uint64) *world {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	actions, err := Parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{Profile: profile}).adversary(seed, chaos.ForcedRemoval, nil).w.applyAll(actions)
}

func TestRuleLostWitness_ScheduleKeepsTheBudget(t *testing.T) {
	w := replayFile(t, "lost-witness.txt", "", 402)
	if w.failed != nil {
		t.Error(w.failed.Detail)
	}
	if w.seen.ForcedHidden == 0 {
		t.Error("the schedule no longer forces out a node whose witness is lost")
	}
}

func TestSchedulesThatOnceBrokeTheBudgetKeepIt(t *testing.T) {
	for name, seed := range map[string]uint64{"former-roster.txt": 73837, "rival-change.txt": 428112} {
		if w := replayFile(t, name, "lost-witnesses", seed); w.failed != nil {
			t.Errorf("%s: %s", name, w.failed.Detail)
		}
	}
}

// This saved schedule exceeds the budget by setting a node's wall clock back. The manual cites it
// to justify the protocol's assumption about such clocks.
func TestTheAssumptionAboutClocksSetBackIsNeeded(t *testing.T) {
	if w := replayFile(t, "clock-set-back.txt", "lost-witnesses", 1283); w.failed == nil {
		t.Error("the schedule keeps the budget: remove the assumption from the docs and from restartUnder")
	}
}
