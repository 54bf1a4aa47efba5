package churn

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
)

// The tests in this file each cover one protocol rule. chaos/mutants runs each test with its rule
// disabled, and requires a violation from a safety checker. An ordinary test failure does not count
// as detecting the disabled rule.

// expectRemoved waits until the first n hosts are removed, and the remaining hosts enforce the
// entire budget.
func (w *world) expectRemoved(t *testing.T, n int) {
	t.Helper()
	w.expect(t, "removed", 2*removeAfter, func() bool { return w.isFullCluster(w.Hosts[n:]) })
}

func TestRuleMembershipLease_AMinorityCannotRenewItsOwnLeases(t *testing.T) {
	w := started(t, 5)
	w.isolate(w.Hosts[:2]...)
	w.expectRemoved(t, 2)
}

func TestRuleMembershipLease_ReceivingRowsRenewsNoLease(t *testing.T) {
	w := started(t, 3)
	w.Net.Cut = func(from, _ int) bool { return from == 0 }
	w.expectRemoved(t, 1)
}

func TestRuleLeaseExpires_WhileTheLoopIsStalled(t *testing.T) {
	w := started(t, 3)
	w.Hosts[0].Stalled++
	w.expectRemoved(t, 1)
}

func TestRuleLeaseExpires_UnderTheWatchdog(t *testing.T) {
	w := started(t, 3)
	h := w.Hosts[0]
	h.Stalled++
	h.Budget("b0").Plane.TakeOver(h.Reading(), func() bool { return true })
	w.expectRemoved(t, 1)
}

func TestRuleLeaseIsFinal_TheProcessContinuesAsANewIncarnation(t *testing.T) {
	w := started(t, 3)
	h := w.Hosts[0]
	inc := h.Ledger.Incarnation()
	w.isolate(h)
	w.expectRemoved(t, 1)
	if h.Ledger.Incarnation() <= inc {
		t.Error("the old incarnation continues")
	}
}

func TestRuleSilenceProved_ARemovalWaitsForTheLease(t *testing.T) {
	w := started(t, 3)
	w.isolate(w.Hosts[0])
	w.holdsFor(t, "the roster stays", removeAfter, func() bool { return len(w.Epochs) == 1 })
	w.expectRemoved(t, 1)
}

// checkLastSurvivesTwoCutLinks checks that the last node stays a member, although its links to the
// first two nodes are cut.
func checkLastSurvivesTwoCutLinks(t *testing.T, nodes int) {
	t.Helper()
	w := started(t, nodes)
	w.Net.Cut = func(a, b int) bool { return max(a, b) == nodes-1 && min(a, b) < 2 }
	w.holdsFor(t, "all serve", 3*removeAfter, w.settled)
}

func TestRuleSilenceProved_MembersThatHearTheNodeDoNotCount(t *testing.T) {
	checkLastSurvivesTwoCutLinks(t, 5)
}

func TestRuleSilenceMajority_HalfOfTheRosterIsTooFew(t *testing.T) {
	checkLastSurvivesTwoCutLinks(t, 4)
}

func TestRuleEveryRoster_TheOldRosterAloneCannotRemoveItsOnlyRemainingPeer(t *testing.T) {
	w := started(t, 5)
	w.stop(w.Hosts[2:]...)
	for len(w.Epochs) == 1 && w.Step(60e9) {
	}
	// n01 activates a roster of two nodes, in which a member may serve without a membership lease.
	// n01's packets are dropped, so no other node sees the activation.
	w.Net.Cut = func(a, _ int) bool { return a == 1 }
	w.Run(time.Second)
	w.isolate(w.Hosts[1])
	w.holdsFor(t, "it serves", 3*removeAfter, func() bool { return sum(w.Hosts[1]) == limit/2*allocator.Unit })
}

func TestRuleEveryRoster_TheNewRosterAloneRenewsNoLease(t *testing.T) {
	w := started(t, 5)
	// n00 proposes a roster of two nodes, in which it could serve without a membership lease. Its
	// links are cut at that moment, so no other node receives the roster.
	w.Net.Cut = func(a, b int) bool { return min(a, b) == 0 && len(w.Hosts[0].Core.Epoch().Roster) == 2 }
	w.stop(w.Hosts[2:]...)
	w.expect(t, "removed", 3*removeAfter, func() bool { return w.isFullCluster(w.Hosts[1:2]) })
}

// requireFullCluster fails the checker "capacity" unless the running hosts regain the entire budget.
func (w *world) requireFullCluster(within time.Duration) {
	if !w.runUntil(within, w.settled) {
		w.Fail("capacity", "the cluster has not recovered\n%s", w)
	}
}

func TestRuleReplaceAtOnce_SteadyTurnoverKeepsTheRosterFull(t *testing.T) {
	w := started(t, 5)
	for range 8 {
		w.running()[0].Kill()
		w.add(1)
		w.Run(12 * time.Second)
	}
	w.requireFullCluster(18 * time.Second)
}

func TestRuleReplaceAtOnce_TheSurvivorsCanRemoveAllReplacements(t *testing.T) {
	w := started(t, 3)
	w.Hosts[0].Kill()
	added, before := w.add(4), w.Hosts[1].Core.Epoch().ID
	w.expect(t, "added", 2*removeAfter, func() bool { return w.Hosts[1].Core.Epoch().ID != before })
	for _, h := range added {
		h.Kill()
	}
	w.requireFullCluster(3 * removeAfter)
}

func TestRuleNewestParent_AChangeAtAMemberThatMissedAnActivationBlocksNoRemoval(t *testing.T) {
	w := started(t, 5)
	late, before := w.Hosts[4], w.Hosts[0].Core.Active()
	// Hosts[3] is the last to acknowledge the change, and does so when the late member can no longer receive.
	w.isolate(w.Hosts[3])
	if err := w.edit(w.Hosts[0], core.Change{}, setLimit(limit/2)); err != nil {
		t.Fatal(err)
	}
	w.Run(time.Second)
	w.Net.Cut = func(_, to int) bool { return w.Hosts[to] == late }
	w.expect(t, "activated", 3*time.Second, func() bool { return w.Hosts[0].Core.Active() != before })
	w.Run(2 * time.Second)
	w.Hosts[3].Kill()
	if err := w.edit(late, core.Change{Replace: true}, setLimit(limit/4)); err != nil || late.Core.Active() != before {
		t.Fatalf("want a change at a member that has missed the activation (error: %v)\n%s", err, w)
	}
	w.Run(100 * time.Millisecond)
	w.Net.Cut = nil
	w.Run(time.Second)
	late.Kill()
	w.requireFullCluster(3 * removeAfter)
	if got := w.Hosts[0].Core.Document().Budgets[0].Spec.Budget; got != limit/4*allocator.Unit {
		t.Errorf("the limit is %v, want that of the later change", got)
	}
}
