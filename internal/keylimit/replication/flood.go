package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// New keys can arrive faster than a link can carry their token requests, and a node far from the
// owners has no backpressure, because it does not wait for responses. These bounds limit its memory
// during such a flood.
const (
	// While a link's backlog is at least backlogBusy packets, replication of changes is delayed,
	// unless maxDirtyKeys keys are waiting. So a burst of copies does not congest a link.
	backlogBusy, maxDirtyKeys = 128, 1 << 18
	// A link with a backlog of at least backlogHigh packets is congested. It gets no changed shards
	// (their slots are resent in full later), and no token requests for new keys, which may be part
	// of an attack.
	backlogHigh = 384
	// backlogMax is the backlog at which new items are dropped. It equals eight round trips, or
	// half a megabyte.
	backlogMax = 512
	// Beyond maxRemoteKeys, keys that have used half of their limit stay cached, up to
	// maxRemoteKeysSpent. Keys with only a request in flight may bring the total to
	// maxRemoteKeysHard.
	maxRemoteKeysSpent = maxRemoteKeys + maxRemoteKeys/4
	maxRemoteKeysHard  = 2 * maxRemoteKeys
)

func (p *peer) congested() bool { return p.link.Backlog() >= backlogHigh }

func (c *replicator) shouldDelayCopies() bool {
	return c.counts.DirtyKeys() < maxDirtyKeys &&
		slices.ContainsFunc(c.peers, func(p *peer) bool { return !p.silent && p.link.Backlog() >= backlogBusy })
}

// flooded reports whether a key is not cached here, and the cache or the link to its owner is too
// full for another token request.
func (a *requester) flooded(id uint64, owner *peer) bool {
	//mutant:flood-counts-here set false
	return (len(a.keys) >= maxRemoteKeysHard-maxRemoteKeys/4 || owner != nil && owner.congested()) && a.keys[id] == nil
}

// takeInFlood counts a new key in this node's own table, from which replication later carries it to
// the owner. The key gets the fraction of its limit that could be admitted optimistically. A key
// that needs more is evidently in real use, and may send token requests while the cache has any
// space.
func (c *Core) takeInFlood(r *Request) (v Verdict, decided bool) {
	if r.Rule.Strict {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	part := Request{r.ID, r.Rule.Fraction(1, max(1, c.cluster.serving)), r.Cost}
	v, decided = c.owner.take(&part, true)
	if full := len(c.requester.keys) >= maxRemoteKeysHard; full && !decided {
		return Verdict{Retry: time.Second}, true
	} else if !full && !v.OK {
		return v, false
	}
	return v, true
}

// endTransient evicts a remoteKey that was created beyond maxRemoteKeys. A key that has used half
// of its limit stays cached if possible, or each of its requests would be admitted optimistically
// again.
func (a *requester) endTransient(rk *remoteKey) {
	a.returnTokens(rk)
	if rk.rule.HalfSpent(rk.remaining) && a.cached.len() < maxRemoteKeysSpent {
		rk.transient = false
		a.cached.push(rk)
	} else {
		a.evict(rk)
	}
}
