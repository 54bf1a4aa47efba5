package schedule

import (
	"os"
	"testing"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

func replayFile(t *testing.T, name, profile string, seed uint64) chaos.Result {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	actions, err := Parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return New(profile).Replay(seed, sim.ForcedRemoval, actions)
}

func TestRuleLostWitness_ScheduleKeepsTheBudget(t *testing.T) {
	res := replayFile(t, "lost-witness.txt", "", 402)
	if res.Violation != nil {
		t.Error(res.Violation.Detail)
	}
	if res.Seen[sawForcedHidden] == 0 {
		t.Error("the schedule no longer forces out a node whose witness is lost")
	}
}

func TestSchedulesThatOnceBrokeTheBudgetKeepIt(t *testing.T) {
	for name, seed := range map[string]uint64{"former-roster.txt": 73837, "rival-change.txt": 428112} {
		if res := replayFile(t, name, "lost-witnesses", seed); res.Violation != nil {
			t.Errorf("%s: %s", name, res.Violation.Detail)
		}
	}
}

// The docs give this schedule as the reason for an assumption.
func TestTheAssumptionAboutClocksSetBackIsNeeded(t *testing.T) {
	if res := replayFile(t, "clock-set-back.txt", "lost-witnesses", 1283); res.Violation == nil {
		t.Error("the schedule keeps the budget: remove the assumption from the docs and from restartUnder")
	}
}
