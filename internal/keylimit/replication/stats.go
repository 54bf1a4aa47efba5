package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Stats holds a node's cumulative counters and current gauges.
type Stats struct {
	// The number of requests by how they were decided: at the key's owner, from leased tokens, from
	// a cached refusal, without waiting for a distant owner, or after waiting for the owner.
	AtOwner, FromTokens, FromRefusal, Optimistic, Waited int64
	// Requests that waited, and were decided without the owner's response.
	TimedOut int64
	// Impatient counts those of them that had less time than the round trip to their owner. Deadline and RoundTrip are of the latest.
	Impatient           int64
	Deadline, RoundTrip time.Duration

	Sent, Received, Dropped int64 // packets; Dropped ones were malformed
	Recalls, Rounds         int64
	Lapses                  int64 // times that a peer responded again after it was marked silent or dead
	Evicted                 int64 // shards that a full table evicted
	Uncounted               int64 // new keys that did not fit in the table; strict ones were refused

	Shards, StrictShards, RemoteKeys int
	Bytes                            int // memory of the tables
	State                            wire.State
	Members, Live                    int
	Minority                         bool // this node's side has less than half of the conserved limits
	StrictServes                     bool // a quorum for strict counts is available
	CaughtUp                         bool // this node has all the earlier counts that it needs to vote on strict limits
}

// Stats returns the node's current statistics.
func (c *Core) Stats() Stats {
	cl, strict := c.cluster, c.proposer.counts
	s := cl.stats
	s.Evicted = c.counts.Evicted()
	s.Shards = c.counts.Len()
	s.StrictShards = strict.Len()
	s.RemoteKeys = len(c.requester.keys)
	s.Bytes = c.counts.Bytes() + strict.Bytes() + cl.closures.keys.Bytes()
	s.State = cl.state()
	s.Members = len(cl.members)
	s.Live = cl.present
	s.Minority = 2*cl.ownSide().Part < count.Whole
	s.StrictServes = c.proposer.quorumAvailable(nil)
	s.CaughtUp = c.voter.caughtUp
	return s
}

// CaughtUp is a cheaper equivalent of Stats().CaughtUp.
func (c *Core) CaughtUp() bool { return c.voter.caughtUp }

// HalfFull reports whether at least half of the node's table is in use. The slots of other nodes do
// not count, because their shards are dropped when the table fills.
func (c *Core) HalfFull() bool {
	used := c.counts.Len()
	for slot := range c.cluster.slots {
		if o := &c.cluster.slots[slot]; o[0] != nil && !o.has(c.cluster.self) {
			used -= c.counts.LenOf(slot)
		}
	}
	return used >= c.cluster.MaxShards/2
}
