package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// callAndRefund sends a request and refunds its cost, as if another limit had refused it.
func (c *client) callAndRefund(n *Node) {
	n.Request(c.req, func(v replication.Verdict, _ bool) {
		if !v.OK {
			c.refused, c.last = c.refused+1, v
			return
		}
		n.Correct(replication.Request{ID: c.req.ID, Rule: c.req.Rule, Cost: -c.req.Cost}, v.Tag)
	})
}

// ownerAndOther returns the key's owner and one other node.
func (c *client) ownerAndOther() (owner, other *Node) {
	for _, n := range c.w.Nodes {
		if n.Name == n.Core.OwnerOf(c.req.ID) {
			owner = n
		} else {
			other = n
		}
	}
	return owner, other
}

// left returns the key's remaining units, as its owner reports them.
func (c *client) left() (rest int64) {
	owner, _ := c.ownerAndOther()
	owner.Request(replication.Request{ID: c.req.ID, Rule: c.req.Rule}, func(v replication.Verdict, _ bool) { rest = v.Remaining })
	c.w.Run(second)
	return rest
}

func TestRequestsThatAnotherLimitRefusesLeaveASlidingWindowSmallAndWhole(t *testing.T) {
	t.Parallel()
	sliding := count.Rule{Kind: count.Sliding, Limit: 5, Period: time.Minute}
	for _, rule := range []count.Rule{sliding, strictly(sliding)} {
		w := running(3)
		c := w.client(rule)
		owner, _ := c.ownerAndOther()
		for range 300 {
			c.callAndRefund(owner)
			w.Run(second / 4)
		}
		if s := owner.Core.Stats(); s.Shards+s.StrictShards > 80 || c.refused > 0 {
			t.Errorf("%+v: one key has %d counter shards, and was refused %d times", rule, s.Shards+s.StrictShards, c.refused)
			continue
		}
		useUp(t, w, []*client{c})
	}
}

func TestAnAdvanceThatAnotherLimitRefusesCostsNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range []count.Kind{count.Window, count.Sliding, count.Bucket} {
		w := NewWorld(1, 3)
		w.Delay = func(_, _ *Node) time.Duration { return 40 * time.Millisecond }
		w.startAll()
		c := w.client(count.Rule{Kind: kind, Limit: 10, Burst: 10, Period: 24 * time.Hour})
		_, far := c.ownerAndOther()
		for range 5 {
			c.callAndRefund(far)
			w.Run(20 * second)
		}
		if left := c.left(); left != 10 {
			t.Errorf("%+v: %d are left", c.req.Rule, left)
		}
	}
}

func TestACostThatReachesAPausedOwnerAndItsReplicaCountsOnce(t *testing.T) {
	t.Parallel()
	w := running(3)
	for _, c := range w.clients(10, perHour(1000)) {
		owner, other := c.ownerAndOther()
		owner.Pause(500 * time.Millisecond)
		other.Correct(replication.Request{ID: c.req.ID, Rule: c.req.Rule, Cost: 300}, 0)
		w.Run(2 * second)
		if left := c.left(); left != 700 {
			t.Fatalf("%d are left, want 700", left)
		}
	}
}

func TestTokensThatAnOwnerGrantsAfterALongPauseAreReturned(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(30, perMinute(100))
	for _, c := range keys {
		c.spread(60, second)
	}
	w.Run(900 * time.Millisecond)
	w.Nodes[1].Pause(2 * second)
	w.Run(4 * second)
	useUp(t, w, keys)
}
