package churn

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// crashRemoval is the time in which the members remove a crashed node, and use its base.
const crashRemoval = removeAfter + 6*time.Second

// breakDisks makes all saves of the hosts fail. A node notices that only when it next saves.
func breakDisks(hosts ...*engine.Host) {
	for _, h := range hosts {
		h.DiskFull = true
		h.Logf("its disk fails")
	}
}

// breakDisksNoticed is like breakDisks for nodes that are just writing other data, such as key counts.
func breakDisksNoticed(hosts ...*engine.Host) {
	breakDisks(hosts...)
	for _, h := range hosts {
		if h.Runs() {
			h.Core.TryDisk()
		}
	}
}

func (w *world) repairDisks() {
	for _, h := range w.Hosts {
		h.DiskFull = false
	}
}

// healthy returns the running hosts whose disks work.
func (w *world) healthy() []*engine.Host {
	return slices.DeleteFunc(w.running(), func(h *engine.Host) bool { return h.DiskFull })
}

// healthySettled reports whether the hosts with working disks are the roster, and enforce the entire budget.
func (w *world) healthySettled() bool {
	return w.isFullCluster(w.healthy()) && !slices.ContainsFunc(w.healthy(), func(h *engine.Host) bool { return w.stopping[h] })
}

// requireShare runs the cluster for span, and fails the checker "capacity" if the hosts ever enforce
// less than the given part of the budget.
func (w *world) requireShare(span time.Duration, numerator, denominator allocator.Rate) {
	least := limit*allocator.Unit*numerator/denominator - allocator.Unit
	if w.runUntil(span, func() bool { return sum(w.Hosts...) < least }) {
		w.Fail("capacity", "less than %d/%d of the budget is enforced\n%s", numerator, denominator, w)
	}
}

// requireHealthySettled is like requireFullCluster for the hosts with working disks.
func (w *world) requireHealthySettled(within time.Duration) {
	if !w.runUntil(within, w.healthySettled) {
		w.Fail("capacity", "the nodes with working disks do not have the budget\n%s", w)
	}
}

func withDisk(h *engine.Host) { h.Durable = true }

func TestRuleIgnoreUnsaved_MachinesAreReplacedBesideFailingDisks(t *testing.T) {
	for _, tc := range []struct {
		name   string
		nodes  int
		sick   []int
		fail   func(...*engine.Host)
		before time.Duration // from the failure to the first loss of a machine
	}{
		{"at the first to propose", 5, []int{0}, breakDisksNoticed, 0},
		{"at the last to propose", 5, []int{4}, breakDisksNoticed, 5 * time.Second},
		{"unnoticed", 5, []int{0}, breakDisks, 0},
		{"two of seven", 7, []int{0, 3}, breakDisks, 0},
		{"two of five", 5, []int{0, 3}, breakDisksNoticed, removeAfter + crashRemoval},
		{"unnoticed at one of four", 4, []int{1}, breakDisks, time.Minute + removeAfter + crashRemoval},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := started(t, tc.nodes)
			for _, i := range tc.sick {
				tc.fail(w.Hosts[i])
			}
			w.Run(tc.before)
			for range 3 {
				w.healthy()[0].Kill()
				w.add(1, withDisk)
				w.requireHealthySettled(2 * removeAfter)
			}
			w.repairDisks()
			w.requireFullCluster(removeAfter)
		})
	}
}

func TestRuleIgnoreUnsaved_AMinorityThatCanSaveIgnoresNoMember(t *testing.T) {
	for _, tc := range []struct{ nodes, sick int }{{2, 1}, {3, 2}, {4, 2}, {5, 3}, {5, 5}} {
		t.Run(fmt.Sprintf("%d of %d", tc.sick, tc.nodes), func(t *testing.T) {
			w := started(t, tc.nodes)
			breakDisksNoticed(w.Hosts[:tc.sick]...)
			w.add(1)
			w.requireShare(3*removeAfter, 1, 1)
			w.repairDisks()
			w.requireFullCluster(removeAfter)
		})
	}
}

// stopOrKill stops a host gracefully, and kills it after the 10 s that Docker allows.
func (w *world) stopOrKill(h *engine.Host) {
	w.stop(h)
	if !w.runUntil(10*time.Second, func() bool { return !h.Up }) {
		h.Kill()
	}
}

func TestRuleIgnoreUnsaved_AStoppingMemberDoesNotCountTowardsTheMajority(t *testing.T) {
	for _, nodes := range []int{3, 4, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			w := started(t, nodes)
			breakDisksNoticed(w.Hosts[0])
			w.stopOrKill(w.Hosts[1])
			w.add(1, withDisk)
			w.Run(crashRemoval)
			w.requireShare(2*removeAfter, allocator.Rate(nodes-1), allocator.Rate(nodes))
			w.repairDisks()
			w.requireFullCluster(crashRemoval)
		})
	}
}

// The nodes that stay would be too few to renew their leases, so keeping the failing member saves nothing.
func TestRuleIgnoreUnsaved_StoppingMembersRemoveAFailingOneIfTooFewStay(t *testing.T) {
	for _, tc := range []struct{ nodes, stopping int }{{5, 3}, {6, 4}, {7, 4}} {
		t.Run(fmt.Sprintf("%d of %d", tc.stopping, tc.nodes), func(t *testing.T) {
			w := started(t, tc.nodes)
			breakDisksNoticed(w.Hosts[0])
			w.stop(w.Hosts[1 : 1+tc.stopping]...)
			w.requireHealthySettled(removeAfter + crashRemoval)
		})
	}
}

// The new node makes the members ignore the failing one, so the stop begins at each stage of that removal.
func TestRuleIgnoreUnsaved_AStopDuringTheRemovalCostsOneBaseAtMost(t *testing.T) {
	for _, nodes := range []int{3, 4} {
		for after := 6 * time.Second; after < 14*time.Second; after += 250 * time.Millisecond {
			t.Run(fmt.Sprint(nodes, " nodes, after ", after), func(t *testing.T) {
				w := started(t, nodes)
				breakDisksNoticed(w.Hosts[0])
				w.add(1, withDisk)
				w.Run(after)
				w.stopOrKill(w.Hosts[1])
				w.Run(crashRemoval)
				w.requireShare(removeAfter, allocator.Rate(nodes-1), allocator.Rate(nodes))
			})
		}
	}
}

func TestRuleIgnoreUnsaved_AMemberThatReceivesNothingDoesNotCountTowardsTheMajority(t *testing.T) {
	w := started(t, 3)
	breakDisksNoticed(w.Hosts[0])
	w.add(1, withDisk)
	w.Net.Cut = func(_, to int) bool { return to == 1 }
	w.requireShare(4*removeAfter, 2, 3)
}

func TestRuleIgnoreUnsaved_ASharedVolumeCostsNothingIfOnlyOneNodeHasNoticed(t *testing.T) {
	w := started(t, 5)
	breakDisks(w.Hosts...)
	breakDisksNoticed(w.Hosts[0])
	w.requireShare(4*removeAfter, 1, 1)
}

func TestRuleIgnoreUnsaved_ANodeThatKeepsItsBaseGivesItUpOnceItIsRemoved(t *testing.T) {
	w := started(t, 5)
	sick := w.Hosts[0]
	sick.Configure = func(c *core.Config) { c.KeepsBase = true }
	sick.Kill()
	sick.Start(false)
	w.expect(t, "restarted", removeAfter, w.settled)
	breakDisksNoticed(sick)
	w.requireHealthySettled(removeAfter + crashRemoval)
	w.requireShare(removeAfter, 1, 1)
}

func TestANewNodeSilencesNoMemberWhoseDiskHasFailedUnnoticed(t *testing.T) {
	t.Run("all disks", func(t *testing.T) {
		w := started(t, 5)
		breakDisks(w.Hosts...)
		w.add(1)
		w.requireShare(3*removeAfter, 1, 1)
	})
	t.Run("one of three, and a crash", func(t *testing.T) {
		w := started(t, 3)
		breakDisks(w.Hosts[0])
		w.Hosts[1].Kill()
		w.add(1)
		w.requireShare(3*removeAfter, 2, 3)
		w.repairDisks()
		w.requireFullCluster(removeAfter)
	})
}

func TestOneOfThreeNodesStaysWithAFailingDiskWhileItDelaysNothing(t *testing.T) {
	w := started(t, 3)
	breakDisksNoticed(w.Hosts[0])
	w.holdsFor(t, "all serve", 4*removeAfter, w.settled)
}

func TestAFailingDiskDelaysAJoinOrStopNoLongerThanACrash(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(w *world)
		sizes  []int // at which the members that stay and can save are a majority
	}{
		"a join": {func(w *world) { w.add(1) }, []int{3, 4}},
		"a stop": {func(w *world) { w.stop(w.Hosts[1]) }, []int{5, 6}},
	} {
		for _, nodes := range tc.sizes {
			for kind, fail := range map[string]func(...*engine.Host){"noticed": breakDisksNoticed, "unnoticed": breakDisks} {
				t.Run(fmt.Sprintf("%s, %d nodes, %s", name, nodes, kind), func(t *testing.T) {
					w := started(t, nodes)
					w.Run(2 * time.Second)
					fail(w.Hosts[0])
					tc.change(w)
					// A new node first needs a term to start.
					w.expect(t, "done", crashRemoval+3*time.Second, func() bool { return w.healthySettled() && len(w.stopping) == 0 })
				})
			}
		}
	}
}

func TestMembersThatHaveRestartedRemoveANodeThatCannotRecordThem(t *testing.T) {
	w := started(t, 5)
	breakDisks(w.Hosts[0])
	for _, h := range w.Hosts[1:3] {
		h.Kill()
		h.Start(false)
		w.Run(time.Second)
	}
	w.requireHealthySettled(removeAfter + crashRemoval)
}

func TestANewLimitReachesAllMembersOnceAFailingDiskIsRemoved(t *testing.T) {
	w := started(t, 4)
	w.Run(2 * time.Second)
	breakDisks(w.Hosts[0])
	w.mustEdit(t, w.Hosts[1], core.Change{}, setLimit(limit/2))
	w.expect(t, "in force", removeAfter+crashRemoval, func() bool { return w.healthySettled() && sum(w.Hosts...) <= limit/2*allocator.Unit })
}

func TestANodeServesAgainWheneverItsDiskRecovers(t *testing.T) {
	for after := 3 * time.Second; after < 3*removeAfter; after += 3 * time.Second {
		t.Run(after.String(), func(t *testing.T) {
			w := started(t, 4)
			breakDisksNoticed(w.Hosts[0])
			w.requireShare(after, 3, 4)
			w.repairDisks()
			if after < 2*removeAfter-time.Second {
				w.holdsFor(t, "the roster stays", 2*removeAfter, func() bool { return w.settled() && len(w.Epochs) == 1 })
			}
			w.requireFullCluster(removeAfter)
		})
	}
}

func TestAMemberWithAFailingDiskStaysIfTheOthersLoseTheirMajorityMeanwhile(t *testing.T) {
	w := started(t, 4)
	breakDisksNoticed(w.Hosts[0])
	w.Run(removeAfter + 2*time.Second)
	w.Hosts[1].Kill()
	w.requireShare(3*removeAfter, 3, 4)
}

func TestAFailingDiskCostsNothingWithoutRemoveAfter(t *testing.T) {
	w := started(t, 5)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Auto = &epoch.Auto{MaxNodes: 9, JoinsPerSecond: 1} })
	w.Run(time.Second)
	sick, peer := w.Hosts[0], w.Hosts[1]
	breakDisksNoticed(sick)
	w.add(1)
	w.holdsFor(t, "its rows are received", 3*removeAfter, func() bool { return peer.Ledger.Live(peer.Reading(), peer.Core.Epoch().Roster[0].ID) })
}
