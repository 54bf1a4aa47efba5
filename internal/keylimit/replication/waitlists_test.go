package replication

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestALaneHasTheTurnOfItsOldestCall(t *testing.T) {
	const key, laneID = 9, 2
	p := newPair()
	c, wants := p.cores[0], []Want{{ID: key, Cost: 1}}
	first := c.Enqueue(p.now-1, laneID, wants, key)
	c.waitlists.handle(c.cluster.byName["b"], &wire.Waitlist{ID: key, Marks: []wire.WaitMark{{Calls: 1, Units: 1}}})
	second := c.Enqueue(p.now+1, laneID, wants, key)
	if calls, _ := c.Ahead(p.now+1, key, second, time.Second); calls != 0 {
		t.Error("the second call yields to the peer's call, which yields to the first")
	}
	c.Dequeue(first)
	if calls, _ := c.Ahead(p.now+1, key, second, time.Second); calls != 1 {
		t.Errorf("%d calls are ahead after the first has left, want the peer's", calls)
	}
}

func TestOnlyAKeyWithAWaitlistNeedsTheLock(t *testing.T) {
	const key = 9
	p := newPair()
	c := p.cores[0]
	if c.PeersMayWait(key) {
		t.Error("another key's waitlist counts")
	}
	c.waitlists.handle(c.cluster.byName["b"], &wire.Waitlist{ID: key})
	if !c.PeersMayWait(key) {
		t.Error("the key's waitlist does not count")
	}
	c.Turn(p.now + waitlistTTL)
	if c.PeersMayWait(key) {
		t.Error("an expired waitlist counts")
	}
}
