package membership_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// The tests in this file cover rule "ignore-unsaved".

// failDisk makes a host's disk fail, and lets the node notice that.
func failDisk(h *engine.Host) {
	h.DiskFull = true
	h.Core.TryDisk()
}

func unsavedAt(h *engine.Host) []string { return h.Core.UnsavedPeers(h.Reading()) }

func TestAMemberThatCannotSaveIsRemovedOnlyIfThatHelpsAndIsPossible(t *testing.T) {
	const never, atOnce, afterWaiting = 0, removeAfter, 2 * removeAfter
	for name, x := range map[string]struct {
		nodes   int
		disturb func(*cluster) // may be nil
		after   time.Duration
	}{
		"three would remain":   {4, nil, afterWaiting},
		"two would remain":     {3, nil, never},
		"a node wants to join": {3, func(c *cluster) { c.add("x1") }, atOnce},
		"one of five stops":    {5, func(c *cluster) { withdraw(c.Hosts[1]) }, atOnce},
		"one of four stops":    {4, func(c *cluster) { withdraw(c.Hosts[1]) }, never},
		"one of three stops":   {3, func(c *cluster) { withdraw(c.Hosts[1]) }, never},
		"another disk has failed too": {3, func(c *cluster) {
			failDisk(c.Hosts[1])
			c.add("x1")
		}, never},
		"all disks have failed unnoticed": {3, func(c *cluster) {
			c.Hosts[0].DiskFull, c.Hosts[1].DiskFull = true, true
			withdraw(c.Hosts[2])
		}, never},
		"the disk recovers": {4, func(c *cluster) {
			c.At(c.Now+int64(removeAfter+2*time.Second), engine.Custom, func() { c.Hosts[3].DiskFull = false })
		}, never},
	} {
		t.Run(name, func(t *testing.T) {
			c := started(t, x.nodes)
			h, failing := c.Hosts[0], c.Hosts[x.nodes-1]
			c.Run(time.Second)
			failDisk(failing)
			c.Run(rowGap + simtest.Tick)
			wantNames(t, "the failing node reports", unsavedAt(failing))
			wantNames(t, "its peer reports", unsavedAt(h), failing.Name)
			if x.disturb != nil {
				x.disturb(c)
			}
			if x.after == never {
				c.staysUnchanged(afterWaiting + simtest.Term)
				if !serves(failing)() {
					t.Errorf("the node does not serve\n%s", c)
				}
				return
			}
			c.staysUnchanged(x.after - 2*rowGap - simtest.Tick)
			wantNames(t, "while it is ignored", unsavedAt(h), failing.Name)
			if e := c.nextEpoch(2*rowGap + 2*proofTakes); e.dead != 1 {
				t.Errorf("got %+v", e)
			}
			wantNames(t, "while its removal is pending", unsavedAt(h), failing.Name)
			c.Run(simtest.Term + time.Second)
			wantNames(t, "after its removal", unsavedAt(h))
		})
	}
}

func TestAStoppingNodeKnowsWhetherAFailingDiskBlocksItsRemoval(t *testing.T) {
	for name, x := range map[string]struct {
		nodes int
		want  membership.Departure
	}{
		"the others can remove the failing node": {5, membership.Needed},
		"they are too few":                       {4, membership.Blocked},
	} {
		c := started(t, x.nodes)
		failDisk(c.Hosts[0])
		withdraw(c.Hosts[1])
		c.Run(rowGap + simtest.Tick)
		c.Throughout(simtest.Term, name, func() bool { return withdraw(c.Hosts[1]) == x.want })
	}
}

// If it left as after a crash, the others would have no majority even once the disk is repaired.
func TestAStoppingNodeWaitsForAFailingDiskIfNoMajorityStays(t *testing.T) {
	c := started(t, 4)
	failDisk(c.Hosts[0])
	withdraw(c.Hosts[1])
	withdraw(c.Hosts[2])
	c.Run(rowGap + simtest.Tick)
	c.Throughout(simtest.Term, "the node is needed", func() bool { return withdraw(c.Hosts[1]) == membership.Needed })
}

func TestAFailingDiskIsReportedButCostsNothingWithoutAutomaticRemoval(t *testing.T) {
	for name, c := range map[string]*cluster{"a list": started(t, 4, withList), "no remove_after": started(t, 4, simtest.WithAuto(0))} {
		h, failing := c.Hosts[0], c.Hosts[3]
		failDisk(failing)
		withdraw(c.Hosts[1])
		c.staysUnchanged(simtest.Term + rowGap)
		wantNames(t, name, unsavedAt(h), "n03")
		if !h.Ledger.Live(h.Reading(), h.Core.Epoch().Roster[3].ID) {
			t.Errorf("%s: the node is ignored", name)
		}
	}
}

func TestANodeProbesItsDiskOnceAMinuteAndWhenAMemberWantsToStop(t *testing.T) {
	noticed := func(h *engine.Host) func() bool {
		return func() bool {
			failing, _ := h.Core.Unsaved()
			return failing
		}
	}
	c := started(t, 1)
	c.Hosts[0].DiskFull = true
	if took := c.Within(time.Minute, "the node notices", noticed(c.Hosts[0])); took < time.Minute-2*simtest.Term {
		t.Errorf("the disk is probed after %v", took)
	}

	c = started(t, 3)
	c.Run(time.Second)
	c.Hosts[2].DiskFull = true
	withdraw(c.Hosts[1])
	c.Within(2*simtest.Tick, "the node notices", noticed(c.Hosts[2]))
	c.staysUnchanged(simtest.Term)
}

func TestOnlyTheFailingDisksOfMembersAreReported(t *testing.T) {
	c := started(t, 2, withRules(1, 2))
	h, guest := c.Hosts[0], c.Add("x1")
	c.Run(simtest.Term + time.Second)
	failDisk(guest)
	c.Run(rowGap + simtest.Tick)
	wantNames(t, "a node that waits to join", unsavedAt(h))
}
