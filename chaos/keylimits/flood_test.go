//go:build slow

package keylimits

import (
	"testing"
	"time"
)

// A node far from the keys' owners admits requests without waiting for them, so nothing slows this
// flood of new keys down. The node's network link can carry only a tenth of the flood.
func TestRuleFloodCountsLocally_AFloodFarFromTheOwnersFillsNoQueueAndLosesNoCount(t *testing.T) {
	t.Parallel()
	const invented, limit = 320_000, 100
	w := NewWorld(1, 2)
	w.Delay = func(_, _ *Node) time.Duration { return 100 * time.Millisecond }
	w.startAll()
	flooded, other := w.Nodes[0], w.Nodes[1]
	spent := w.clients(20, perHour(limit))
	for _, c := range spent {
		for range limit {
			c.call(other)
		}
	}
	w.Run(2 * second)
	holders, refused := 0, 0
	for step := range invented / 1000 {
		for _, c := range w.clients(1000, perHour(limit)) {
			c.call(flooded)
			refused += c.refused
		}
		for _, c := range spent {
			if step >= 150 { // by now the node has stopped tracking additional keys
				c.call(flooded)
			}
		}
		w.Run(10 * time.Millisecond)
		holders = max(holders, flooded.Core.Stats().RemoteKeys)
	}
	if holders > 1<<17 || refused > 0 {
		failChecker(t, holders, 1<<17, "the node held %d keys, and refused %d new ones", holders, refused)
	}
	w.Run(2 * time.Minute)
	for _, n := range w.Nodes {
		if s := n.Core.Stats(); s.Shards < invented || s.RemoteKeys > len(spent) {
			t.Errorf("after the flood, %s has %d counts and holds %d keys", n.Name, s.Shards, s.RemoteKeys)
		}
	}
	for _, c := range spent {
		if c.passed > limit+limit/2 {
			failChecker(t, c.passed, limit, "a spent key got %d more, want one node's part at most", c.passed-limit)
		}
	}
}

// The key uses 90 % of its amount, and has no local reserve after the first half.
func TestMostRequestsOfABusyKeysOnlyBorrowerDoNotWaitForADistantOwner(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 22)
	w.Slots = 64
	w.Delay = func(_, _ *Node) time.Duration { return 100 * time.Millisecond }
	w.startAll()
	c, at := w.client(perMinute(100)), w.Nodes[0]
	if at.Core.OwnerOf(c.req.ID) == at.Name {
		at = w.Nodes[1]
	}
	for range 90 {
		c.call(at)
		w.Run(second / 20)
	}
	w.Run(second)
	c.want(t, 90, 0)
	if c.waited > 27 {
		t.Errorf("%d requests waited, want 30 %% at most", c.waited)
	}
}
