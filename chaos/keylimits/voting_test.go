package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func strictMonth(n int64) count.Rule { return count.Rule{Strict: true, Limit: n, Period: month} }

// threeVoters returns a three-node cluster with few hash slots, which makes minutes cheap to
// simulate.
func threeVoters() *World {
	w := NewWorld(1, 3)
	w.Slots = 16
	w.startAll()
	return w
}

func (w *World) connect() { w.cut(func(int, int) bool { return false }) }

// callEach sends n requests of each key to a node, one after the other.
func callEach(w *World, keys []*client, node, n int) {
	for range n {
		for _, c := range keys {
			c.call(w.Nodes[node])
		}
		w.Run(50 * time.Millisecond)
	}
	w.Run(3 * second)
}

func exactly(t *testing.T, keys []*client, passed int) {
	t.Helper()
	for _, c := range keys {
		if c.passed != passed {
			failChecker(t, c.passed, max(1, passed), "%d passed under %+v, want %d; the last verdict is %+v", c.passed, c.req.Rule, passed, c.last)
		}
	}
}

// spendWithoutThird partitions node 2 from the others, and then uses up the limits of new keys.
func spendWithoutThird(t *testing.T, w *World, rule count.Rule) []*client {
	t.Helper()
	w.isolate(2)
	w.Run(2 * second)
	keys := w.clients(10, rule)
	callEach(w, keys, 0, 5)
	exactly(t, keys, 5)
	return keys
}

// loseFirstTwo isolates node 0, and restarts node 1 without its persisted state.
func loseFirstTwo(w *World) {
	w.isolate(0)
	w.Nodes[1].Disk = nil
	w.Nodes[1].Start()
	w.Run(3 * second)
}

func restartCleanly(w *World, n *Node, whileDown func()) {
	for n.Stop(true); n.Core != nil; {
		w.Run(10 * time.Millisecond)
	}
	whileDown()
	n.Start()
	w.Run(3 * second)
}

func TestRuleVoterReturns_ItHasTheCountsThatItMissed(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictMonth(5))
	w.connect()
	w.Run(second)
	loseFirstTwo(w)
	w.Nodes[1].With(func(core *replication.Core, now int64) { core.AcceptLoss(now) })
	w.Run(second)
	fresh := w.clients(5, strictMonth(5))
	callEach(w, append(fresh, keys...), 1, 7)
	exactly(t, append(fresh, keys...), 5)
}

func TestRuleOutlivePeriod_AMonthWaitsForTheAbsentNodeAndAMinuteDoesNot(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictMonth(5))
	loseFirstTwo(w)
	minute, fresh := w.clients(5, strictly(perMinute(5))), w.clients(5, strictMonth(5))
	w.Run(50 * second)
	callEach(w, minute, 1, 1)
	exactly(t, minute, 0)

	w.Run(15 * second)
	w.Nodes[1].With(func(core *replication.Core, now int64) { core.ResumeIfExpired(now, month) })
	w.Run(second)
	callEach(w, minute, 1, 7)
	exactly(t, minute, 5)
	callEach(w, append(fresh, keys...), 2, 5)
	exactly(t, keys, 5)
	for _, c := range fresh {
		if c.passed > 0 || c.last.Cause != wire.Unreachable || c.last.Retry != second || c.slowest > 10*time.Millisecond {
			t.Fatalf("%d passed, and the last got %+v after up to %v; want a quick refusal that says to retry soon", c.passed, c.last, c.slowest)
		}
	}

	w.connect()
	w.Run(second)
	callEach(w, append(fresh, keys...), 1, 7)
	exactly(t, append(fresh, keys...), 5)
}

func TestRuleOutlivePeriod_ACalendarWindowResumesOnlyAfterItsEnd(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	const window = 200 * second
	keys := spendWithoutThird(t, w, count.Rule{Strict: true, Limit: 5, Period: window, WindowLeft: window})
	ends := keys[0].times[0] + window
	loseFirstTwo(w)
	for w.Now < ends-5*second {
		for _, c := range keys {
			c.req.Rule.WindowLeft = ends - w.Now
		}
		callEach(w, keys, 2, 1)
	}
	exactly(t, keys, 5)
	w.Run(10 * second)
	for _, c := range keys {
		c.req.Rule.WindowLeft = ends + window - w.Now
	}
	callEach(w, keys, 2, 7)
	exactly(t, keys, 10)
}

func TestRuleOutlivePeriod_AShortPeriodResumesUnderANewRoster(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	loseFirstTwo(w)
	w.SetMembers(w.Nodes[1:])
	w.Run(20 * second)
	short, long := w.clients(5, count.Rule{Strict: true, Limit: 5, Period: 10 * second}), w.clients(5, strictMonth(5))
	callEach(w, append(short, long...), 1, 7)
	exactly(t, short, 5)
	exactly(t, long, 0)
}

func TestRuleStopMarker_ACleanRestartKeepsTheVoteAndShortCounts(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictly(perMinute(5)))
	restartCleanly(w, w.Nodes[1], func() { w.isolate(0) })
	fresh := w.clients(5, strictMonth(5))
	callEach(w, append(fresh, keys...), 2, 7)
	exactly(t, append(fresh, keys...), 5)
}

func TestRuleStopMarker_ANodeThatHasNotCaughtUpLeavesNone(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictMonth(5))
	loseFirstTwo(w)
	restartCleanly(w, w.Nodes[1], func() {})
	callEach(w, keys, 2, 5)
	exactly(t, keys, 5)
}

func TestRuleStopMarker_OneFromABackupGivesNoVote(t *testing.T) {
	t.Parallel()
	for _, witnessRestarts := range []bool{false, true} {
		w := threeVoters()
		b := w.Nodes[1]
		var backup Node
		restartCleanly(w, b, func() { backup.Disk, backup.Marker = b.Disk, b.Marker })
		keys := spendWithoutThird(t, w, strictMonth(5))
		b.Kill()
		if witnessRestarts {
			restartCleanly(w, w.Nodes[2], func() {})
		}
		w.isolate(0)
		b.Disk, b.Marker = backup.Disk, backup.Marker
		b.Start()
		w.Run(3 * second)
		callEach(w, keys, 2, 5)
		exactly(t, keys, 5)
	}
}

func TestRuleCatchUpFirst_NodesThatLeaveTogetherTellTheLastOneFirst(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictMonth(5))
	w.connect()
	leavers, last := w.Nodes[:2], w.Nodes[2]
	for _, n := range leavers {
		n.Core.Leave()
	}
	w.Run(2 * second)
	for _, n := range leavers {
		n.SetMembers([]string{last.Name})
		n.Stop(false)
	}
	w.Run(300 * time.Millisecond)
	last.SetMembers([]string{last.Name})
	w.Run(3 * second)
	fresh := w.clients(5, strictMonth(5))
	callEach(w, append(fresh, keys...), 2, 7)
	exactly(t, append(fresh, keys...), 5)
}

func TestRuleNewLineageVotes_TheSurvivorOfARegroupServesAtOnce(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys, last := w.clients(10, strictMonth(5)), w.Nodes[2]
	callEach(w, keys, 0, 3)
	w.Nodes[0].Kill()
	w.Nodes[1].Kill()
	w.Run(10 * second)
	last.With(func(core *replication.Core, now int64) { core.NewLineage(now, []string{last.Name}) })
	callEach(w, keys, 2, 5)
	exactly(t, keys, 5)
}

func TestRuleNewLineageVotes_NodesOfALineageThatLostAMergeCatchUpFirst(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 16
	w.isolate(0)
	w.SetMembers(w.Nodes[1:])
	w.Nodes[0].SetMembers([]string{w.Nodes[0].Name})
	w.startAll()
	keys := w.clients(10, strictMonth(5))
	callEach(w, keys, 0, 5)
	for _, n := range w.Nodes[1:] {
		n.With(func(core *replication.Core, now int64) { core.NewLineage(now, []string{"n0", "n1", "n2"}) })
	}
	w.Run(3 * second)
	callEach(w, keys, 1, 5)
	exactly(t, keys, 5)
}

func TestRuleNumberOnce_ARestoreDuringARoundLosesNoCount(t *testing.T) {
	t.Parallel()
	for _, sameShard := range []bool{true, false} {
		w := threeVoters()
		c := w.client(strictMonth(5))
		owner, _ := c.ownerAndOther()
		callEach(w, []*client{c}, owner.Index, 1)
		owner.Save()
		saved := owner.Disk[0].Saved // the restored snapshot holds 4 more spent units, in the same counter shard or in another
		saved.Used = 5
		if !sameShard {
			saved.Tag, saved.Used = saved.Tag+2, 4
		}
		restore := func(core *replication.Core, now int64) { core.Restore(now, saved) }
		c.call(owner)
		w.Run(300 * time.Microsecond) // the voters' responses are now in flight
		for _, n := range w.Nodes {
			n.With(restore)
		}
		callEach(w, []*client{c}, owner.Index, 5)
		exactly(t, []*client{c}, 1)
	}
}

func TestANodeWithoutSpaceForTheCountsWaitsUntilTheyExpire(t *testing.T) {
	t.Parallel()
	w := threeVoters()
	keys := spendWithoutThird(t, w, strictMonth(5))
	w.Tuning.MaxShards = 3
	w.Nodes[1].Start()
	w.connect()
	w.Run(2 * second)
	w.isolate(0)
	w.Run(80 * second)
	var v replication.VoterStatus
	w.Nodes[1].With(func(core *replication.Core, now int64) { v = core.VoterStatus(now) })
	if !v.Blocked || !v.TableFull {
		t.Errorf("got %+v", v)
	}
	callEach(w, keys, 2, 2)
	exactly(t, keys, 5)
}
