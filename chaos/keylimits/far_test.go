package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

// apart returns running nodes whose round-trip time is too long for a request to wait for the key's
// owner.
func apart(n int) *World {
	w := NewWorld(1, n)
	w.Slots, w.Delay = 64, func(_, _ *Node) time.Duration { return 40 * time.Millisecond }
	w.startAll()
	return w
}

// clientOf returns a client whose key is owned by the given node.
func (w *World) clientOf(owner *Node, r count.Rule) *client {
	for {
		if c := w.client(r); owner.Core.OwnerOf(c.req.ID) == owner.Name {
			return c
		}
	}
}

func TestRuleOptimisticFraction_ABurstAtAllNodesGetsLessThanTwiceTheLimitAndNoMoreLater(t *testing.T) {
	t.Parallel()
	// Every node gets a copy of a spent count of more than a minute. Below 10 s it has no closure either, but only its cache.
	for _, period := range []time.Duration{time.Hour, time.Minute, 9 * second} {
		t.Run(period.String(), func(t *testing.T) { burstTwiceAtAllNodes(t, period) })
	}
}

func burstTwiceAtAllNodes(t *testing.T, period time.Duration) {
	const limit = 100
	w := apart(5)
	c := w.client(count.Rule{Limit: limit, Period: period})
	burst := func() {
		for i := range 5 * limit {
			c.call(w.Nodes[i%5])
		}
		w.Run(second)
	}
	burst()
	if c.passed < limit || c.passed >= 2*limit {
		failChecker(t, c.passed, 2*limit, "%d passed", c.passed)
	}
	first := c.passed
	w.Run(min(time.Minute, period-5*time.Second))
	burst()
	if c.passed > first {
		failChecker(t, c.passed, first, "the spent key got %d more after a pause", c.passed-first)
	}
}

func TestRuleLastSeen_AnUnreachableOwnerBringsNoEndedWindowBack(t *testing.T) {
	t.Parallel()
	const period = 12 * second
	w := apart(3)
	owner := w.Nodes[0]
	c := w.clientOf(owner, unconserved(count.Rule{Limit: 100, Period: period}))
	steady := func(requests int, over time.Duration) {
		for range requests {
			c.call(w.Nodes[1])
			w.Run(over / time.Duration(requests))
		}
	}
	steady(80, period)
	w.Run(second / 2)
	owner.Kill()
	steady(80, period-second)
	c.want(t, 160, 0)
}
