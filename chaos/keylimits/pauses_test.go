package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
)

// A key's owner and a node that borrows its tokens can disagree on whether their round trip counts
// as long. They then also disagree on how long the borrowed tokens may be kept.
func TestRuleWriteOff_ANodeThatKeepsTokensLongerThanTheOwnerExpectsAddsNothing(t *testing.T) {
	t.Parallel()
	w := apart(3)
	owner, holder := w.Nodes[0], w.Nodes[1]
	owner.Core.Tune(replication.Tuning{MaxShards: w.Tuning.MaxShards, Wait: second})
	c := w.clientOf(owner, perHour(lent))
	for range 200 {
		c.call(holder)
		w.Run(5 * time.Millisecond)
	}
	w.Run(5 * second)
	finish(w, []*client{c}, owner)
	w.Run(2 * second)
	for range 30 { // send slowly, so that only one request is admitted before the owner responds
		c.call(holder)
		w.Run(second / 5)
	}
	if c.passed < lent || c.passed > lent+1 {
		failChecker(t, c.passed, lent, "%d passed, want %d or one more", c.passed, lent)
	}
}

// A node that resumes after a long pause responds to requests that have already timed out, and
// sends requests to peers that consider it dead.
func TestALongPauseCountsNoRequestTwice(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{20, lent} {
		for _, pause := range []time.Duration{2900 * time.Millisecond, 10 * second} {
			w := NewWorld(1, 3)
			w.Slots = 64
			w.startAll()
			keys := w.clients(15, perHour(limit))
			for _, c := range keys {
				for _, n := range w.Nodes {
					c.callTwice(n)
				}
				c.spread(int(limit/2)-2*len(w.Nodes), 2*second)
			}
			w.Run(second / 2)
			w.Nodes[0].Pause(pause)
			w.Run(pause + 6*second)
			wantLimit(t, w, keys, noGain)
			for _, c := range keys {
				c.want(t, int(limit), 5)
			}
		}
	}
}

// A node whose view is outdated forwards a request to an owner that it then declares dead. The
// requester still hears from that node, so it has no reason to retry.
func TestARequestThatIsForwardedToAFailedOwnerIsAnsweredSoon(t *testing.T) {
	t.Parallel()
	w := running(3)
	owner := w.Nodes[0]
	keys := make([]*client, 8)
	for i := range keys {
		keys[i] = w.clientOf(owner, perHour(20))
	}
	w.cut(func(a, b int) bool { return a+b == 2 && a != b })
	w.Run(2 * second) // the third node declares the owner dead, and sends its requests to the second
	w.isolate(0)
	for _, c := range keys {
		c.call(w.Nodes[2])
	}
	w.Run(4 * second)
	for _, c := range keys {
		c.want(t, 1, 0)
		if c.slowest > second/2 {
			t.Errorf("a request waited for %v", c.slowest)
		}
	}
}
