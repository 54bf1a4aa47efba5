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
