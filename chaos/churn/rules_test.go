package churn

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// chaos/mutants runs these tests with their rule switched off. A checker must then object;
// a missed expectation does not count.

// removes waits until the first n hosts are removed, and the others have the whole budget.
func (w *world) removes(t *testing.T, n int) {
	t.Helper()
	w.expect(t, "removed", 2*removeAfter, func() bool { return w.whole(w.Hosts[n:]) })
}

func TestRuleLifeLease_AMinorityCannotRenewItsOwnLeases(t *testing.T) {
	w := started(t, 5)
	w.isolate(w.Hosts[:2]...)
	w.removes(t, 2)
}

func TestRuleLifeLease_HearingOthersRenewsNothing(t *testing.T) {
	w := started(t, 3)
	w.Net.Cut = func(from, _ int) bool { return from == 0 }
	w.removes(t, 1)
}

func TestRuleLeaseExpires_WhileTheLoopIsStalled(t *testing.T) {
	w := started(t, 3)
	w.Hosts[0].Stalled++
	w.removes(t, 1)
}

func TestRuleLeaseExpires_UnderTheWatchdog(t *testing.T) {
	w := started(t, 3)
	h := w.Hosts[0]
	h.Stalled++
	h.Budget("b0").Plane.TakeOver(h.Reading(), func() bool { return true })
	w.removes(t, 1)
}

func TestRuleLeaseIsFinal_TheProcessContinuesAsANewLife(t *testing.T) {
	w := started(t, 3)
	h := w.Hosts[0]
	life := h.Ledger.Incarnation()
	w.isolate(h)
	w.removes(t, 1)
	if h.Ledger.Incarnation() <= life {
		t.Error("the life continues")
	}
}

func TestRuleSilenceProved_ARemovalWaitsForTheLease(t *testing.T) {
	w := started(t, 3)
	w.isolate(w.Hosts[0])
	w.keeps(t, "the roster stays", removeAfter, func() bool { return len(w.Epochs) == 1 })
	w.removes(t, 1)
}

// lastIsUnheardByTwo checks that the last node stays, although the first two do not hear it.
func lastIsUnheardByTwo(t *testing.T, nodes int) {
	t.Helper()
	w := started(t, nodes)
	w.Net.Cut = func(a, b int) bool { return max(a, b) == nodes-1 && min(a, b) < 2 }
	w.keeps(t, "all serve", 3*removeAfter, w.settled)
}

func TestRuleSilenceProved_MembersThatHearTheNodeDoNotCount(t *testing.T) { lastIsUnheardByTwo(t, 5) }

func TestRuleSilenceMajority_HalfOfTheRosterIsTooFew(t *testing.T) { lastIsUnheardByTwo(t, 4) }

func TestRuleEveryRoster_TheOldRosterAloneCannotRemoveItsOnlyRemainingPeer(t *testing.T) {
	w := started(t, 5)
	w.stop(w.Hosts[2:]...)
	for len(w.Epochs) == 1 && w.Step(60e9) {
	}
	// n01 activates the roster of two, in which it needs no lease. Nobody else learns of that.
	w.Net.Cut = func(a, _ int) bool { return a == 1 }
	w.Run(time.Second)
	w.isolate(w.Hosts[1])
	w.keeps(t, "it serves", 3*removeAfter, func() bool { return sum(w.Hosts[1]) == limit/2*allocator.Unit })
}

func TestRuleEveryRoster_TheNewRosterAloneRenewsNoLease(t *testing.T) {
	w := started(t, 5)
	// n00 makes the roster of two, in which it would need no lease. Nobody else learns of it.
	w.Net.Cut = func(a, b int) bool { return min(a, b) == 0 && len(w.Hosts[0].Core.Epoch().Roster) == 2 }
	w.stop(w.Hosts[2:]...)
	w.expect(t, "removed", 3*removeAfter, func() bool { return w.whole(w.Hosts[1:2]) })
}
