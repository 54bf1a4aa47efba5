package replication

import "github.com/subak-io/subak/internal/keylimit/wire"

// Stats are a node's counters, and its present figures.
type Stats struct {
	// How requests were decided.
	AtOwner, FromTokens, FromRefusal, Optimistic, Waited int64
	TimedOut                                             int64 // of those that waited, without the answer

	Sent, Received, Dropped int64 // packets; the last were malformed
	Recalls, Rounds         int64
	Lapses                  int64 // peers that were taken for silent, and then answered
	Evicted                 int64 // counts that a full table gave up
	Uncounted               int64 // new keys that found no room; strict ones were refused

	Shards, StrictShards, RemoteKeys int
	Bytes                            int // of both tables
	State                            wire.State
	Members, Live                    int
	Minority                         bool // limits are cut to this side's fraction
	StrictServes                     bool // a majority can confirm strict counts
	CaughtUp                         bool // this node has a full vote on them
}

// Stats returns the node's figures.
func (c *Core) Stats() Stats {
	cl, strict := c.cluster, c.proposer.counts
	s := cl.stats
	s.Evicted, s.Shards, s.StrictShards, s.RemoteKeys = c.counts.Evicted(), c.counts.Len(), strict.Len(), len(c.requester.keys)
	s.Bytes, s.State, s.Members, s.Live = c.counts.Bytes()+strict.Bytes(), cl.state(), len(cl.members), cl.present
	s.Minority, s.StrictServes, s.CaughtUp = cl.minority(), c.proposer.quorumAvailable(nil), c.voter.caughtUp
	return s
}

// CaughtUp is Stats().Whole, at no cost.
func (c *Core) CaughtUp() bool { return c.voter.caughtUp }
