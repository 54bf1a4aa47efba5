package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// used returns the key's usage as node n reports it.
func (c *client) used(n *Node) int {
	look := client{w: c.w, req: c.req}
	look.req.Cost, look.req.Rule = 0, unconserved(c.req.Rule)
	look.call(n)
	c.w.Run(10 * time.Millisecond)
	return int(c.req.Rule.Limit - look.last.Remaining)
}

func TestRuleRetryWhereReachable_ANodeThatHearsNobodyHasARequestCountedTwiceAtMost(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 5)
	w.Slots = 64
	w.startAll()
	keys := w.clients(30, perHour(20))
	w.cut(func(_, to int) bool { return to == 0 })
	for i, c := range keys {
		w.After(time.Duration(i)*40*time.Millisecond, func() { c.call(w.Nodes[0]) })
	}
	w.Run(5 * second)
	w.cut(func(_, _ int) bool { return false })
	w.Run(3 * second)
	for _, c := range keys {
		c.want(t, 1, 0)
		if used := c.used(w.Nodes[1]); used < 1 || used > 2 {
			failChecker(t, used, 2, "one request was counted %d times", used)
		}
	}
}

func TestRuleDebtRepeatsOnce_ANodeThatKeepsMissingResponsesHasARequestCountedTwiceAtMost(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 5)
	w.Slots = 64
	w.Delay = func(a, b *Node) time.Duration { return (time.Duration(a.Index-b.Index) * 30 * time.Millisecond).Abs() }
	w.startAll()
	w.Run(3 * second)
	keys := w.clients(30, perHour(20))
	for i, c := range keys {
		w.After(time.Duration(i)*140*time.Millisecond, func() { c.call(w.Nodes[0]) })
	}
	for range 30 {
		w.cut(func(_, to int) bool { return to == 0 })
		w.Run(1265 * time.Millisecond)
		w.cut(func(_, _ int) bool { return false })
		w.Run(98 * time.Millisecond)
	}
	w.Run(3 * second)
	for _, c := range keys {
		c.want(t, 1, 0)
		if used := c.used(w.Nodes[1]); used < 1 || used > 2 {
			failChecker(t, used, 2, "one request was counted %d times", used)
		}
	}
}

func TestADebtThatWasRefundedIsRepeatedIfItsSecondReceiverCrashes(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 64
	w.Delay = func(_, _ *Node) time.Duration { return 30 * time.Millisecond }
	w.startAll()
	w.Run(3 * second)
	const asker, owner, replica = 0, 1, 2
	w.cut(func(from, to int) bool { return from == owner && to == asker || from == asker && to == replica })
	keys := make([]*client, 8)
	for i := range keys {
		keys[i] = w.clientOf(w.Nodes[owner], perHour(20))
		keys[i].call(w.Nodes[asker])
	}
	w.Run(700 * time.Millisecond)
	w.cut(func(from, to int) bool { return from == asker && to == replica })
	w.Run(500 * time.Millisecond)
	w.kill(w.Nodes[replica])
	w.Run(10 * second)
	for _, c := range keys {
		c.want(t, 1, 0)
		if used := c.used(w.Nodes[owner]); used != 1 {
			t.Errorf("one request was counted %d times", used)
		}
	}
}

// The node that sent the request declares the key's owner dead before the owner's replica does.
func TestARepeatedRequestIsNotForwardedToTheOwnerThatLeftItUnanswered(t *testing.T) {
	t.Parallel()
	for at := 900 * time.Millisecond; at < 1300*time.Millisecond; at += 50 * time.Millisecond {
		w := NewWorld(1, 3)
		w.Slots = 64
		w.startAll()
		keys := make([]*client, 8)
		for i := range keys {
			keys[i] = w.clientOf(w.Nodes[0], perHour(20))
			w.After(at, func() { keys[i].call(w.Nodes[1]) })
		}
		w.cut(func(from, to int) bool { return from == 0 && to == 1 })
		w.Run(600 * time.Millisecond)
		w.cut(func(from, _ int) bool { return from == 0 })
		w.Run(5 * second)
		w.cut(func(_, _ int) bool { return false })
		w.Run(3 * second)
		for _, c := range keys {
			if used := c.used(w.Nodes[1]); used > 2 {
				t.Fatalf("a request %v after the cut took %v, and was counted %d times", at, c.slowest, used)
			}
		}
	}
}

func TestTheRefundOfARequestThatCountedTwiceErasesNoOtherRequest(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	owner, requester := w.Nodes[0], w.Nodes[1]
	keys := make([]*client, 10)
	for i := range keys {
		keys[i] = w.clientOf(owner, perHour(20))
		keys[i].callTwice(owner)
	}
	w.Run(second)
	// The owner's responses arrive late. Its acknowledgements of the refunds are lost, but its
	// replication updates reach the third node.
	late := true
	w.Delay = func(from, to *Node) time.Duration {
		switch {
		case from != owner || to != requester:
			return 250 * time.Microsecond
		case late:
			return 300 * time.Millisecond
		}
		return -1
	}
	for _, c := range keys {
		c.call(requester)
	}
	w.Run(5 * time.Millisecond)
	late = false
	w.Run(second)
	w.cut(func(_, _ int) bool { return false })
	w.Run(2 * second)
	for _, c := range keys {
		if used := c.used(owner); used != 3 {
			t.Fatalf("the key has used %d of its %d requests", used, c.passed)
		}
	}
}

func TestRuleWindowByCalendar_CopiesThatWaitedForAPausedNodeDoNotCountInTheNextMonth(t *testing.T) {
	t.Parallel()
	const month = 30 * 24 * time.Hour
	w := NewWorld(1, 2) // one of three would be demoted, and not get its keys back
	w.Slots = 64
	w.startAll()
	keys := w.clients(20, count.Rule{Limit: 20, Period: month, WindowLeft: 6 * second})
	w.Nodes[0].Pause(8 * second)
	for _, c := range keys {
		c.callTwice(w.Nodes[1])
	}
	w.Run(10 * second)
	for _, c := range keys {
		c.want(t, 2, 0)
		c.req.Rule.WindowLeft = month - 4*second
		if used := c.used(w.Nodes[1]); used != 0 {
			failChecker(t, used, 1, "the new month begins with %d used", used)
		}
	}
}

func TestRuleFreshShards_StrictCountsOfBothSidesAddUpAfterARegroup(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	keys := w.clients(12, strictly(perHour(20)))
	callAt := func(n *Node, times int) {
		for _, c := range keys {
			for range times {
				c.call(n)
			}
		}
		w.Run(second)
	}
	newLineage := func(n *Node, members ...string) {
		n.With(func(core *replication.Core, now int64) { core.NewLineage(now, members) })
	}
	callAt(w.Nodes[0], 1)
	w.isolate(2)
	w.Run(2 * second)
	newLineage(w.Nodes[2], "n2")
	w.Run(2 * second)
	callAt(w.Nodes[0], 2)
	callAt(w.Nodes[2], 3)
	w.cut(func(_, _ int) bool { return false })
	newLineage(w.Nodes[2], "n0", "n1", "n2")
	w.Run(3 * second)
	for _, c := range keys {
		c.want(t, 6, 0)
		if used := c.used(w.Nodes[1]); used != 6 {
			failChecker(t, 6, used, "the key has used %d of its 6 requests", used)
		}
	}
}

func TestStrictCountsOfASnapshotAddToThoseSinceAStartFromAnOlderDisk(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 1)
	w.Slots = 1
	w.startAll()
	n, c := w.Nodes[0], w.client(strictly(perHour(20)))
	twice := func() {
		c.callTwice(n)
		w.Run(second)
	}
	twice()
	n.Save()
	twice()
	snapshot := n.Export(0)
	n.Kill()
	w.startAll()
	twice()
	for _, s := range snapshot {
		n.With(func(core *replication.Core, now int64) { core.Restore(now, s) })
	}
	if used := c.used(n); used != 6 {
		t.Errorf("the key has used %d of its %d requests", used, c.passed)
	}
}

func TestRuleCatchUpFirst_ANodeThatRejoinsTheSameRosterGetsTheCountsOfItsAbsence(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	keys := w.clients(12, strictly(perHour(20)))
	w.SetMembers(w.Nodes[:2])
	w.Run(2 * second)
	for _, c := range keys {
		c.call(w.Nodes[0])
	}
	w.Run(second)
	w.SetMembers(w.Nodes)
	w.Run(2 * second)
	for _, c := range keys {
		c.want(t, 1, 0)
		if used := c.used(w.Nodes[2]); used != 1 {
			failChecker(t, 2, 1, "the key has used %d of its one request", used)
		}
	}
}

func TestASnapshotFromAnEarlierMinorityDoesNotReduceTheFractionOfALaterOne(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 1
	w.startAll()
	c := w.client(perHour(18))
	n := w.Nodes[slices.IndexFunc(w.Nodes, func(n *Node) bool { return n.Name == n.Core.OwnerOf(c.req.ID) })]
	send := func(requests int) {
		w.Run(4 * second)
		for range requests {
			c.call(n)
		}
	}
	w.isolate(n.Index)
	send(3)
	snapshot := n.Export(0)
	w.connect()
	w.Run(demotedFor) // so that n owns the key again
	send(6)
	w.isolate(n.Index)
	send(0)
	for _, s := range snapshot {
		n.With(func(core *replication.Core, now int64) { core.Restore(now, s) })
	}
	send(4)
	c.want(t, 12, 1)
}

// Packets overtake each other, and the nodes adopt the new roster one after another.
func TestAMembershipChangeRefusesNoStrictRequestAndCountsItTwiceAtMost(t *testing.T) {
	t.Parallel()
	const adoption = 20 * time.Millisecond
	interrupted := 0
	for seed := range uint64(20) {
		w := NewWorld(seed, 5)
		w.Slots = 64
		w.Delay = func(_, _ *Node) time.Duration {
			return []time.Duration{300 * time.Microsecond, 3 * time.Millisecond}[w.Rand.IntN(2)]
		}
		w.startAll()
		keys := w.clients(60, strictly(perHour(20)))
		for _, c := range keys {
			c.call(w.Nodes[0]) // a failed vote on a key's first request would be refunded
		}
		w.Run(second)
		soon := func(f func()) { w.After(time.Duration(w.Rand.Int64N(int64(adoption))), f) }
		for _, n := range w.Nodes {
			soon(func() {
				n.With(func(core *replication.Core, now int64) { core.SetMembers(now, []string{"n0", "n1", "n2", "n3"}) })
			})
		}
		for i, c := range keys {
			soon(func() { c.call(w.Nodes[i%4]) })
		}
		w.Run(second)
		for _, c := range keys {
			c.want(t, 2, 0)
			used := c.used(w.Nodes[0])
			interrupted += used - 2
			if used < 2 || used > 3 {
				t.Fatalf("seed %d: two requests were counted %d times", seed, used)
			}
		}
	}
	if interrupted == 0 {
		t.Error("no vote was interrupted")
	}
}
