package membership_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestNodesJoinByNameInEpochsThatKeepTheMembersAMajority(t *testing.T) {
	for name, x := range map[string]struct {
		nodes                    int
		joinsPerSecond, maxNodes int
		sizes                    []int
	}{
		"from one node":    {1, 8, 100, []int{2, 3, 5}},
		"from three nodes": {3, 8, 100, []int{5, 7}},
		"one a second":     {3, 1, 100, []int{4, 5, 6, 7}},
		"up to max_nodes":  {3, 8, 4, []int{4}},
		"above max_nodes":  {3, 8, 2, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := started(t, x.nodes, withRules(x.joinsPerSecond, x.maxNodes))
			c.add("x4", "x3", "x2", "x1")
			c.Run(simtest.Term + time.Duration(1+len(x.sizes))*1600*time.Millisecond)
			c.wantSizes(x.sizes...)
			for i, e := range c.created {
				if e.by != "n00" || e.members[x.nodes] != "x1" || i > 0 && e.at-c.created[i-1].at < time.Second {
					t.Errorf("got the epochs %+v, want them from the first member, a second apart", c.created)
				}
			}
		})
	}
}

func TestANodeGetsTheWeightThatItRequestsAndOtherwiseKeepsItsOwn(t *testing.T) {
	c := started(t, 3, simtest.WithWeight(0, 5))
	c.Configure = func(cfg *core.Config) { cfg.Weight = map[string]int64{"n01": 2, "x2": 3}[cfg.Self] }
	restart(c.Hosts[1])
	c.add("x1", "x2")
	c.Run(simtest.Term + 3*time.Second)
	wantNames(t, "members", c.Hosts[0].Core.Document().NodeNames(), "n00", "n01", "n02", "x1", "x2")
	for i, n := range c.Hosts[0].Core.Document().Nodes {
		if want := []int64{5, 2, 1, 1, 3}[i]; n.Weight != want {
			t.Errorf("%s has a weight of %d, want %d", n.Name, n.Weight, want)
		}
	}
}

func TestStoppingNodesGoBeforeJoiningOnesUnlessTooFewWouldRemain(t *testing.T) {
	for nodes, sizes := range map[int][]int{4: {3, 4}, 3: {4, 3}} {
		c := started(t, nodes, withRules(1, nodes))
		c.add("x1")
		c.Run(simtest.Term + time.Second)
		c.Edit(c.Hosts[0], withRules(1, 100))
		c.created = nil
		withdraw(c.Hosts[1])
		c.Run(5 * time.Second)
		c.wantSizes(sizes...)
	}
}

func TestNodesThatStopTogetherShareOneEpochAndAreReleasedOnceItIsActive(t *testing.T) {
	c := started(t, 4)
	first, second := c.Hosts[2], c.Hosts[3]
	withdraw(first)
	c.Run(simtest.Tick)
	withdraw(second)
	c.Run(simtest.Tick)
	wantNames(t, "leaving", statusOf(c.Hosts[0]).Leaving, "n02", "n03")
	c.Within(2*time.Second, "the node is released", func() bool {
		released := withdraw(first) == membership.Released
		if released && first.Core.Epoch().ID != c.Hosts[0].Core.Active() && first.Core.Epoch().ID != first.Core.Active() || released && first.Core.Position() >= 0 {
			t.Errorf("the node is released too early\n%s", c)
		}
		return released
	})
	c.Run(time.Second)
	c.wantSizes(2)
	s := statusOf(c.Hosts[0])
	wantNames(t, "removed", s.Removed, "n02", "n03")
	wantNames(t, "leaving or joining", append(s.Leaving, s.Joining...))
	c.Crash(first, second)
	wantNames(t, "removed and silent", statusOf(c.Hosts[0]).Removed)
}

func TestALeavingNodeIsNeededWhileItsRemovalIsPending(t *testing.T) {
	c := started(t, 4)
	leaving := c.Hosts[3]
	withdraw(leaving)
	c.Net.Cut = func(from, to int) bool { return len(c.created) > 0 && (from == 2 || to == 2) }
	c.nextEpoch(2 * time.Second)
	c.Throughout(simtest.Term+time.Second, "the node is needed", func() bool { return withdraw(leaving) == membership.Needed })
}

func TestTheLastMemberStaysUntilAnotherNodeHasJoined(t *testing.T) {
	c := started(t, 2)
	last, other := c.Hosts[0], c.Hosts[1]
	withdraw(other)
	c.Within(simtest.Term, "one node is left", func() bool {
		stage := withdraw(last)
		if stage == membership.Last && (len(c.created) == 0 || !last.Ledger.MayEdit()) || stage == membership.Released {
			t.Errorf("stage %d\n%s", stage, c)
		}
		return stage == membership.Last
	})
	c.Within(simtest.Term, "the other is released", func() bool { return withdraw(other) == membership.Released })
	other.Kill()
	c.staysUnchanged(time.Second)
	c.add("x1")
	c.Within(time.Second, "the member is needed again", func() bool { return withdraw(last) == membership.Needed })
	c.Within(3*simtest.Term, "the member is released", func() bool { return withdraw(last) == membership.Released })
	c.wantSizes(1, 2, 1)
}

func TestANodeThatHasNotJoinedIsReleasedOnceTheReachableMembersKnowOfItsWithdrawal(t *testing.T) {
	c := started(t, 3, simtest.WithAuto(0), func(d *epoch.Document) { d.Auto.MaxNodes = 3 })
	guest := c.Add("x1")
	c.Crash(c.Hosts[2])
	c.Run(time.Second)
	wantNames(t, "joining", statusOf(c.Hosts[0]).Joining, "x1")
	c.Net.Cut = func(from, to int) bool { return from == guest.ID && to == 1 }
	c.Throughout(time.Second, "a member may still add the node", func() bool { return withdraw(guest) == membership.Needed })
	c.Heal()
	c.Within(2*rowGap+simtest.Tick, "the node is released", func() bool { return withdraw(guest) == membership.Released })
}

func TestAListedNodeMayStopAtOnceAndNoNodeJoinsAList(t *testing.T) {
	c := started(t, 3, withList)
	c.add("x1")
	if got := withdraw(c.Hosts[1]); got != membership.Released {
		t.Errorf("stage %d, want the node to be released", got)
	}
	c.staysUnchanged(simtest.Term + 2*time.Second)
	if s := statusOf(c.Hosts[0]); len(s.Joining)+len(s.Leaving)+len(s.Unready) > 0 {
		t.Errorf("got %+v", s)
	}
}

func TestNoNodeJoinsWhileAMemberIsUnreadyOrSilent(t *testing.T) {
	c := started(t, 5)
	h, member := c.Hosts[0], c.Hosts[4]
	c.add("x1")
	c.Run(time.Second)
	restartEmpty(member)
	wantNames(t, "unready, by its own status", statusOf(member).Unready)
	c.Run(time.Second)
	wantNames(t, "unready", statusOf(h).Unready, "n04")
	c.staysUnchanged(simtest.Term - time.Second)
	member.Kill()
	c.staysUnchanged(removeAfter - rowGap - simtest.Tick)
	wantNames(t, "unready and silent", statusOf(h).Unready)
	if e := c.nextEpoch(simtest.Term); e.dead != 1 || len(e.members) != 5 {
		t.Errorf("got %+v, want the new node to replace the dead one", e)
	}
}

func TestTheRosterDoesNotChangeWhileAMemberHasNotRespondedSinceTheChangeIsDue(t *testing.T) {
	c := started(t, 5)
	c.Hosts[3].Kill()
	withdraw(c.Hosts[4])
	if e := c.nextEpoch(removeAfter + simtest.Term); e.dead != 1 {
		t.Errorf("got %+v, want the removal of the dead member first", e)
	}
}

func TestTheNextMemberTakesItsTurnOnlyIfAnEarlierOneMissesIt(t *testing.T) {
	c := started(t, 4)
	c.Net.Cut = func(from, to int) bool { return from == 3 && to == 0 } // the first member sees no reason for a change
	withdraw(c.Hosts[3])
	if e := c.nextEpoch(simtest.Term); e.by != "n01" || e.at < 7*simtest.Tick || e.at > 10*simtest.Tick {
		t.Errorf("got %+v, want an epoch of the second member after its turn of five ticks and a delay of two", e)
	}
}

func TestATrialEndsForAStoppingOrDeadMemberButNotForANewNode(t *testing.T) {
	for name, x := range map[string]struct {
		disturb     func(*cluster)
		least, most time.Duration // 0 if the trial goes on
	}{
		"a member stops":    {func(c *cluster) { withdraw(c.Hosts[3]) }, 0, time.Second},
		"a member crashes":  {func(c *cluster) { c.Hosts[3].Kill() }, removeAfter - rowGap, removeAfter + time.Second},
		"a node starts":     {func(c *cluster) { c.add("x1") }, 0, 0},
		"half of the nodes": {func(c *cluster) { c.Isolate(c.Hosts[:2]...) }, 0, 0},
		"a node starts while a member stops": {func(c *cluster) {
			c.add("x1")
			c.Run(simtest.Term + time.Second)
			withdraw(c.Hosts[2])
			withdraw(c.Hosts[3])
		}, 0, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			c := started(t, 4)
			h := c.Hosts[0]
			c.Apply(h, core.Change{Document: simtest.Edited(h, simtest.WithLimit(600)), Canary: "n01"})
			c.Run(time.Second)
			x.disturb(c)
			if x.most == 0 {
				c.staysUnchanged(removeAfter + 2*time.Second)
			} else if e := c.nextEpoch(x.most); e.at < x.least || len(e.members) != 4 || e.dead > 0 {
				t.Errorf("got %+v, want only the end of the trial", e)
			}
		})
	}
}

func TestWithoutRemoveAfterADeadMemberEndsNoTrial(t *testing.T) {
	c := started(t, 3, simtest.WithAuto(0))
	h := c.Hosts[0]
	c.Apply(h, core.Change{Document: simtest.Edited(h, simtest.WithLimit(600)), Canary: "n01"})
	c.Crash(c.Hosts[2])
	c.staysUnchanged(12 * time.Second) // longer than the default of remove_after
	c.wantSizes(3)
}

// Rule "replace-at-once".
func TestARemovalAddsTheReadyNodesOfWhichTheReachableMembersStayAMajority(t *testing.T) {
	for name, x := range map[string]struct {
		nodes   int
		disturb func(c *cluster, first *engine.Host) // may be nil
		added   []string
	}{
		"two remain":  {3, nil, []string{"x1"}},
		"four remain": {5, nil, []string{"x1", "x2", "x3"}},
		"a member is unreachable": {5, func(c *cluster, _ *engine.Host) {
			c.Run(2 * time.Second)
			c.Hosts[3].Kill()
		}, []string{"x1"}},
		"a node has withdrawn": {3, func(_ *cluster, first *engine.Host) { withdraw(first) }, []string{"x2"}},
		"a node is unconfirmed": {3, func(c *cluster, first *engine.Host) {
			c.Run(removeAfter - time.Second)
			restartEmpty(first)
		}, []string{"x2"}},
		"a node cannot save": {3, func(c *cluster, first *engine.Host) {
			c.Run(simtest.Term + time.Second)
			first.DiskFull = true
			first.Core.TryDisk()
		}, []string{"x2"}},
		"a node misses a member": {5, func(c *cluster, first *engine.Host) {
			first.Intercept = func(p engine.Packet) bool { return p.From == c.Hosts[3] }
			restartEmpty(first)
		}, []string{"x2", "x3", "x4"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := started(t, x.nodes)
			c.Hosts[x.nodes-1].Kill()
			added := c.add("x1", "x2", "x3", "x4")
			if x.disturb != nil {
				x.disturb(c, added[0])
			}
			e := c.nextEpoch(removeAfter + simtest.Term)
			wantNames(t, "added", e.members[x.nodes-1:], x.added...)
		})
	}
}

func TestAMemberThatIsStillJoiningDoesNotCountTowardsTheMajorityOverReplacements(t *testing.T) {
	c := started(t, 3)
	c.add("x1")
	c.Net.Cut = func(from, to int) bool { return len(c.created) > 0 && (from == 2 || to == 2) }
	c.nextEpoch(2 * simtest.Term)
	c.add("x2", "x3")
	e := c.nextEpoch(2*removeAfter + simtest.Term)
	wantNames(t, "members", e.members, "n00", "n01", "x1")
}

func TestAJoinWaitsUntilARestartedMemberUsesItsBaseAgain(t *testing.T) {
	c := started(t, 3)
	c.add("x1")
	c.Run(simtest.Term - time.Second)
	restartEmpty(c.Hosts[2])
	if e := c.nextEpoch(2 * simtest.Term); e.at < simtest.Term {
		t.Errorf("got %+v, want it after the member's quarantine", e)
	}
}
