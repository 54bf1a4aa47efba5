package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

// Recorded returns a strict key's remaining units and the time until it renews, according to this
// node's own copy.
func (c *Core) Recorded(now int64, r *Request) (rest int64, reset time.Duration) {
	var k count.Key
	k.Open(c.proposer.counts, now, r.ID, &r.Rule)
	return max(0, k.Remaining), k.Reset()
}

// Decided returns how many requests this node has decided. It is cheaper than Stats.
func (c *Core) Decided() int64 {
	s := &c.cluster.stats
	return s.AtOwner + s.FromTokens + s.FromRefusal + s.Optimistic + s.Waited
}

// Used returns the units that count against a key according to this node's own copy, without the
// unspent tokens that this node has leased out. Unlike a verdict, it can exceed the limit.
func (c *Core) Used(now int64, r *Request) int64 {
	var k count.Key
	counts := c.counts
	if r.Rule.Strict {
		counts = c.proposer.counts
	}
	k.Open(counts, now, r.ID, &r.Rule)
	used := r.Rule.Capacity() - k.Remaining
	for _, l := range counts.Find(r.ID) {
		if l.End() > now {
			used -= c.owner.unspent(r.ID, l.Tag)
		}
	}
	return max(0, used)
}
