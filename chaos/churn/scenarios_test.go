package churn

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

func started(t *testing.T, nodes int) *world {
	t.Helper()
	w := newWorld(setup(1, nodes))
	t.Cleanup(func() {
		if v := w.Violation; v != nil { // chaos/mutants parses the message below
			t.Errorf("checker %q objects at a peak of %d ppm: %s", v.Checker, w.Budgets[0].Peak, v.Detail)
		}
	})
	w.expect(t, "start", 5*time.Second, w.settled)
	return w
}

func (w *world) mustEdit(t *testing.T, h *engine.Host, ch core.Change, change func(*epoch.Document)) {
	t.Helper()
	if err := w.edit(h, ch, change); err != nil {
		t.Fatal(err)
	}
}

// holdsFor runs the cluster for span, and fails the test if ok is false at any time.
func (w *world) holdsFor(t *testing.T, what string, span time.Duration, ok func() bool) {
	t.Helper()
	if w.runUntil(span, func() bool { return !ok() }) || w.Err() != nil {
		t.Fatalf("%s: false at %v (violation: %v)\n%s", what, time.Duration(w.Now), w.Err(), w)
	}
}

func TestACrashedNodeIsRemovedWhileOthersWaitToStop(t *testing.T) {
	w := started(t, 5)
	w.Hosts[0].Kill()
	w.stop(w.Hosts[2:]...)
	w.holdsFor(t, "the roster stays", removeAfter, func() bool { return len(w.Epochs) == 1 })
	w.expect(t, "one node", 9*time.Second, w.settled)
}

func TestTheRosterDoesNotShrinkOntoAMemberThatMissedItsTurn(t *testing.T) {
	w := started(t, 5)
	w.stop(w.Hosts[2:]...)
	w.Run(400 * time.Millisecond)
	w.Hosts[0].Kill()
	w.expect(t, "one node", 2*removeAfter, w.settled)
}

func TestAFormerMemberDoesNotBlockTheNextRemoval(t *testing.T) {
	w := started(t, 5)
	w.Hosts[4].Kill()
	for len(w.Epochs) == 1 && w.Step(60e9) {
	}
	// Only n00 receives n03's packets, so only n00 activates the removal of n04. The other nodes
	// still wait for both n03 and n04.
	w.Net.Cut = func(from, to int) bool { return from == 3 && to != 0 }
	w.expect(t, "active at n00", 5*time.Second, w.Hosts[0].Ledger.MayEdit)
	w.Hosts[3].Kill()
	w.Hosts[4].Start(false)
	w.Run(time.Second)
	w.Hosts[4].Kill()
	w.Net.Cut = func(int, int) bool { return true } // so that the timeouts for both nodes start at the same time
	w.Run(2 * removeAfter)
	w.Net.Cut = nil
	w.expect(t, "removed", 3*removeAfter, w.settled)
}

func TestAMinorityFencesItselfAndJoinsAgain(t *testing.T) {
	w := started(t, 5)
	minority := append(w.add(4), w.Hosts[:2]...) // new nodes do not turn the minority into a majority
	w.isolate(minority...)
	w.expect(t, "fenced", removeAfter, func() bool { return sum(minority...) == 0 })
	w.expect(t, "removed", 8*time.Second, func() bool { return w.isFullCluster(w.Hosts[2:5]) })
	w.Net.Cut = nil
	w.expect(t, "back", 15*time.Second, w.settled)
}

func TestEqualHalvesKeepTheirPartsAndDoNotGrow(t *testing.T) {
	w := started(t, 4)
	side := append(w.add(6)[:3], w.Hosts[:2]...)
	w.isolate(side...)
	w.holdsFor(t, "half each", 3*removeAfter, func() bool { return sum(side...) == limit/2*allocator.Unit && sum(w.Hosts...) == limit*allocator.Unit })
}

func TestAllRecoverWithoutDisksAfterGossipWasBlocked(t *testing.T) {
	w := started(t, 1)
	w.add(4)
	w.expect(t, "joined", 10*time.Second, w.settled)
	w.Net.Cut = func(int, int) bool { return true }
	w.Run(3 * removeAfter)
	w.Net.Cut = nil
	w.expect(t, "back", 5*time.Second, w.settled)
}

func TestNobodyIsFencedOrRemovedWithoutRemoveAfter(t *testing.T) {
	w := started(t, 3)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Auto = &epoch.Auto{MaxNodes: 9, JoinsPerSecond: 1} })
	w.Run(time.Second)
	w.isolate(w.Hosts[0])
	w.holdsFor(t, "all serve", 3*removeAfter, w.settled)
}

func TestHeavyLossEndsNoLease(t *testing.T) {
	w := started(t, 3)
	w.Net.Loss = 400_000
	w.holdsFor(t, "all serve", 10*time.Minute, w.settled)
}

func TestAllNodesAreReplacedAtOnce(t *testing.T) {
	w := started(t, 3)
	w.stop(w.Hosts...)
	w.Run(5 * time.Second)
	w.add(3)
	w.expect(t, "replaced", 10*time.Second, w.settled)
}

func TestBoundsAndWeights(t *testing.T) {
	w := started(t, 4)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) {
		d.Auto = &epoch.Auto{MaxNodes: 8, JoinsPerSecond: 1, RemoveAfter: removeAfter}
	})
	added := w.add(5, func(h *engine.Host) { h.Configure = func(c *core.Config) { c.Weight = 3 } })
	size := func() int { return len(w.Hosts[0].Core.Epoch().Roster) }
	w.expect(t, "the first", 5*time.Second, func() bool { return size() > 4 })
	first := w.Now - 100e6
	w.holdsFor(t, "within bounds", 15*time.Second, func() bool { return size() <= min(8, 5+int((w.Now-first)/1e9)) })
	if got := sum(added...); got != limit*3/4*allocator.Unit {
		t.Errorf("four nodes of weight 3 beside four of weight 1 have %d", got)
	}
}

func TestFromAListToAutoAndBack(t *testing.T) {
	s := setup(1, 3)
	s.Amend = nil
	w := newWorld(s)
	w.add(1)
	w.holdsFor(t, "nobody joins a list", 8*time.Second, func() bool { return len(w.Epochs) == 1 })
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Auto = rules() })
	w.expect(t, "joined", 3*time.Second, w.settled)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Auto = nil })
	w.Run(time.Second)
	w.isolate(w.Hosts[0])
	w.holdsFor(t, "a listed node needs no lease", 2*removeAfter, w.settled)
}

func TestAnOperatorWinsAgainstAConcurrentJoin(t *testing.T) {
	for units := range int64(4) { // each value gives the epoch a different hash
		w := started(t, 3)
		w.add(1)
		for len(w.Epochs) == 1 && w.Step(60e9) {
		}
		w.mustEdit(t, w.Hosts[2], core.Change{}, setLimit(100+units))
		w.expect(t, "both", 5*time.Second, func() bool { return w.settled() && w.Budgets[0].Limit < limit*allocator.Unit })
	}
}

func TestAStoppingNodeEndsATrial(t *testing.T) {
	w := started(t, 4)
	w.mustEdit(t, w.Hosts[0], core.Change{Canary: "n01"}, setLimit(100))
	w.Run(time.Second)
	w.stop(w.Hosts[1])
	w.expect(t, "left", 6*time.Second, w.settled)
}

func TestReplacedNodesLeaveNoTrace(t *testing.T) {
	w := started(t, 3)
	h := w.Hosts[0]
	h.Load[0][0] = 2000 * limit
	w.mustEdit(t, h, core.Change{}, setLimit(100))
	for range 34 {
		old := w.running()[1:]
		w.add(2)
		w.Run(4500 * time.Millisecond)
		w.stop(old...)
		w.Run(1500 * time.Millisecond)
	}
	w.expect(t, "replaced", 5*time.Second, w.settled)
	if rows, incarnations := len(h.Core.State()), len(h.Disk.Floors); rows > 1000 || incarnations > 30 {
		t.Errorf("the rows take %d bytes, and the state file names %d incarnations", rows, incarnations)
	}
	if err := w.edit(h, core.Change{}, func(d *epoch.Document) { *d = *w.Setup.Document() }); !errors.Is(err, change.ErrOlder) {
		t.Errorf("the first file after %d epochs: %v", len(w.Epochs), err)
	}
}

func TestTakeoverBridgesTheTimeUntilARemoval(t *testing.T) {
	w := started(t, 3)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Budgets[0].TakeoverPPM = new(int64(1_000_000)) })
	w.add(4)
	w.expect(t, "joined", 10*time.Second, w.settled)
	w.Hosts[0].Kill()
	w.expect(t, "taken over", 4*time.Second, func() bool { return sum(w.Hosts...) >= limit*allocator.Unit/100*99 })
	w.expect(t, "removed", 15*time.Second, w.settled)
	w.stop(w.running()...)
	w.add(2)
	w.expect(t, "replaced", 12*time.Second, w.settled)
}

func TestNobodyIsFencedBeforeAllMembersHaveAdoptedAuto(t *testing.T) {
	s := setup(1, 3)
	s.Amend = nil
	w := newWorld(s)
	h := w.Hosts[0]
	w.Run(4 * time.Second)
	w.isolate(h) // an isolated node stands in for an older version, which could not decode this node's gossip either
	w.mustEdit(t, h, core.Change{}, func(d *epoch.Document) { d.Auto = rules() })
	w.holdsFor(t, "it serves", 2*removeAfter, func() bool { return sum(h) > 0 })
	w.Net.Cut = nil
	w.expect(t, "in force", 3*time.Second, w.settled)
	w.isolate(h)
	w.expect(t, "removed", 2*removeAfter, func() bool { return w.isFullCluster(w.Hosts[1:]) })
}

// A stopping node waits only a limited time for the cluster to remove it, and is then treated as
// crashed. Pending joins must therefore not delay its removal.
func TestAQueueOfJoiningNodesDoesNotDelayStoppingOnes(t *testing.T) {
	w := started(t, 7)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) {
		d.Auto = &epoch.Auto{MaxNodes: 100, JoinsPerSecond: 1, RemoveAfter: removeAfter}
	})
	w.add(8)
	w.Run(4 * time.Second)
	w.stop(w.Hosts[:7]...)
	w.expect(t, "left", 5*time.Second, func() bool { return len(w.stopping) == 0 })
	w.expect(t, "joined", 10*time.Second, w.settled)
}

func TestANodeThatSendsButReceivesNothingIsRemoved(t *testing.T) {
	w := started(t, 3)
	w.Net.Cut = func(_, to int) bool { return to == 0 }
	w.add(1)
	w.expect(t, "replaced", 3*removeAfter, func() bool { return w.isFullCluster(w.Hosts[1:]) })
	w.Net.Cut = nil
	w.expect(t, "back", 10*time.Second, w.settled)
}
