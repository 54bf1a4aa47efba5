package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// New keys can come faster than a link carries asks for them, and a node that is far from their homes
// waits for no answer. These bounds keep its memory in such a flood.
const (
	// From this many packets on a link, changes wait to be copied, unless too many keys have one. So a
	// burst of copies congests no link.
	backlogBusy, maxDirtyKeys = 128, 1 << 18
	// From this many on, a link is congested. It gets no copies of changes, whose slots are
	// sent whole later, and no asks for keys that may be invented.
	backlogHigh = 384
	// Beyond this many, items are lost. That is eight round trips, and half a megabyte.
	backlogMax = 512
	// Beyond maxRemoteKeys, keys that have used half of their limit are remembered up to the first of
	// these numbers. Keys that only ask make up the rest, to the second.
	maxRemoteKeysSpent = maxRemoteKeys + maxRemoteKeys/4
	maxRemoteKeysHard  = 2 * maxRemoteKeys
)

func (p *peer) congested() bool { return p.link.Backlog() >= backlogHigh }

func (c *replicator) shouldDelayCopies() bool {
	return c.counts.DirtyKeys() < maxDirtyKeys &&
		slices.ContainsFunc(c.peers, func(p *peer) bool { return !p.silent && p.link.Backlog() >= backlogBusy })
}

// flooded reports whether a key is new here, and there is no room to ask its home.
func (a *requester) flooded(id uint64, owner *peer) bool {
	//mutant:flood-counts-here set false
	return (len(a.keys) >= maxRemoteKeysHard-maxRemoteKeys/4 || owner != nil && owner.congested()) && a.keys[id] == nil
}

// takeInFlood counts a new key in this node's own table, from where a copy takes it to the home. It
// gets the part of its limit that could be advanced. A key that needs more is not an invented one,
// and may ask while there is any room.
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

// endTransient ends a holder for which there was no room. One that is nearly spent stays, or every request
// of its key would be advanced anew.
func (a *requester) endTransient(h *remoteKey) {
	a.returnTokens(h)
	if h.rule.HalfSpent(h.remaining) && a.cached.len() < maxRemoteKeysSpent {
		h.transient = false
		a.cached.push(h)
	} else {
		a.evict(h)
	}
}
