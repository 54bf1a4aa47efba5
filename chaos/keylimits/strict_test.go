package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func atMost(t *testing.T, keys []*client, limit int) {
	t.Helper()
	for _, c := range keys {
		if c.passed > limit || c.passed == 0 {
			failChecker(t, c.passed, limit, "%d passed under a limit of %d", c.passed, limit)
		}
	}
}

// rush sends five requests of each key to each of two nodes, at once.
func rush(w *World, keys []*client, a, b int) {
	for _, c := range keys {
		for range 5 {
			c.call(w.Nodes[a])
			c.call(w.Nodes[b])
		}
	}
	w.Run(4 * second)
}

func TestRuleMajorityRecords_ANodeThatIsCutOffGrantsNothing(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(30, strictly(perHour(5)))
	w.isolate(0)
	rush(w, keys, 0, 1)
	atMost(t, keys, 5)
}

func TestRuleNumberOnce_TwoOwnersGrantOneLimit(t *testing.T) {
	t.Parallel()
	w := running(3)
	known, fresh := w.clients(30, strictly(perHour(5))), w.clients(30, strictly(perHour(5)))
	for _, c := range known {
		c.call(w.any())
	}
	w.Run(second)
	w.cut(func(a, b int) bool { return a+b == 1 }) // both nodes still reach the third node
	w.Run(3 * second)
	rush(w, append(known, fresh...), 0, 1)
	atMost(t, append(known, fresh...), 5)
}

// spentWithout returns a three-node cluster, and keys whose limits were used up while the last node
// was partitioned from the others.
func spentWithout(t *testing.T) (*World, []*client) {
	w := running(3)
	w.isolate(2)
	w.Run(2 * second)
	keys := w.clients(30, strictly(perHour(5)))
	rush(w, keys, 0, 1)
	atMost(t, keys, 5)
	return w, keys
}

func TestRuleCatchUpFirst_ARestartedNodeMakesNoMajorityWithOneThatWasAway(t *testing.T) {
	t.Parallel()
	w, keys := spentWithout(t)
	w.Nodes[1].Kill()
	w.isolate(0)
	w.Nodes[1].Start()
	w.Run(4 * second)
	rush(w, keys, 1, 2)
	atMost(t, keys, 5)
}

func TestRuleCatchUpFirst_ANodeThatWasAwayDoesNotCountAloneInANewRoster(t *testing.T) {
	t.Parallel()
	w, keys := spentWithout(t)
	w.SetMembers(w.Nodes[2:])
	w.Run(2 * second)
	rush(w, keys, 2, 2)
	atMost(t, keys, 5)
}

func TestTwoOfThreeServeStrictKeysSoonAfterAFirstStart(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Nodes[0].Start()
	w.Nodes[1].Start()
	w.Run(72 * second)
	keys := w.clients(5, strictly(perMinute(5)))
	rush(w, keys, 0, 1)
	atMost(t, keys, 5)
}

func TestOnePauseDoesNotSlowASlidingWindowForGood(t *testing.T) {
	t.Parallel()
	w := running(3)
	c := w.client(count.Rule{Kind: count.Sliding, Strict: true, Limit: 20, Period: second})
	_, other := c.ownerAndOther()
	for i := range 450 { // 15 requests per second
		w.After(time.Duration(i)*second/15, func() { c.call(other) })
	}
	w.Run(second)
	other.Pause(800 * time.Millisecond) // while a request to the owner is in flight
	w.Run(6 * second)
	c.refused = 0
	w.Run(24 * second)
	if c.refused > 0 {
		t.Errorf("%d were refused below the limit", c.refused)
	}
}

func TestAStrictKeyWithAShortPeriodIsServedAtOnce(t *testing.T) {
	t.Parallel()
	w := running(3)
	c := w.client(strictly(count.Rule{Kind: count.Bucket, Limit: 10_000, Burst: 180, Period: second}).Counted())
	c.spread(2000, second/2)
	w.Run(5 * second)
	c.want(t, 2000, 0)
	if c.slowest > 5*time.Millisecond {
		t.Errorf("a request waited for %v", c.slowest)
	}
}

func TestAFullStrictTableGoesOnServingItsKeys(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Tuning.MaxShards = 50
	w.startAll()
	known := w.clients(10, strictly(perHour(20)))
	for _, c := range known {
		c.call(w.any())
	}
	w.Run(second)
	for _, c := range w.clients(300, strictly(perHour(20))) {
		c.spread(1, second/100)
	}
	w.Run(4 * second)
	useUp(t, w, known)
}

func TestRuleCatchUpFirst_ARestartedNodeVouchesForNoFormerRoster(t *testing.T) {
	t.Parallel()
	w, keys := spentWithout(t)
	w.Nodes[0].Kill()
	w.isolate(1)
	w.SetMembers([]*Node{w.Nodes[0], w.Nodes[2]})
	w.Nodes[0].Start()
	w.Run(3 * second)
	rush(w, keys, 0, 2)
	atMost(t, keys, 5)
}

func TestRuleCatchUpFirst_ANodeThatWasNoMemberCatchesUpFirst(t *testing.T) {
	t.Parallel()
	w := running(3)
	w.SetMembers(w.Nodes[1:])
	w.Run(second)
	keys := w.clients(30, strictly(perHour(5)))
	rush(w, keys, 1, 2)
	w.Nodes[1].Kill()
	w.SetMembers(w.Nodes[:2])
	w.Run(2 * second)
	w.Nodes[1].Start()
	w.Run(second)
	rush(w, keys, 0, 1)
	atMost(t, keys, 5)
}
