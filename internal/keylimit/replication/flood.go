package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// New keys can arrive faster than their token requests can be sent to the owner nodes. A node with
// a long round trip to the owners does not wait for responses, so nothing slows such a flood down.
// These bounds limit the node's memory use during the flood.
const (
	// While backlogBusy or more packets to a peer are unacknowledged, changed counts are not
	// replicated, so that a burst of copies does not congest the link. Replication resumes
	// regardless once maxDirtyKeys keys have changed.
	backlogBusy, maxDirtyKeys = 128, 1 << 18
	// A link with backlogHigh or more unacknowledged packets is congested. Changed counts are then
	// not sent on it, and their entire slots are sent later. Token requests for new keys are not
	// sent either, since those keys may be part of an attack.
	backlogHigh = 384
	// backlogMax is the number of unacknowledged packets to a peer at which further messages are
	// dropped. That backlog takes eight round trips to send, and half a megabyte of memory.
	backlogMax = 512
	// The cache of other nodes' keys normally holds maxRemoteKeys entries. It grows to
	// maxRemoteKeysSpent for keys that have used half of their limit, and to maxRemoteKeysHard for
	// keys that stay only until their token request completes.
	maxRemoteKeysSpent = maxRemoteKeys + maxRemoteKeys/4
	maxRemoteKeysHard  = 2 * maxRemoteKeys
)

func (p *peer) busy() bool { return p.link.Backlog() >= backlogBusy }

func (p *peer) congested() bool { return p.link.Backlog() >= backlogHigh }

func (r *replicator) shouldDelayCopies() bool {
	return r.counts.DirtyKeys() < maxDirtyKeys &&
		slices.ContainsFunc(r.peers, func(p *peer) bool { return !p.silent && p.busy() && p.hello.State != wire.Demoted })
}

// flooded reports whether a key is new to this node, and there is no capacity for its token
// request: the cache of remote keys is nearly full, or the link to the key's owner is congested.
func (rq *requester) flooded(id uint64, owner *peer) bool {
	cacheNearlyFull := len(rq.keys) >= maxRemoteKeysHard-maxRemoteKeys/4
	lacksCapacity := cacheNearlyFull || owner != nil && owner.congested()
	//mutant:flood-counts-locally set false
	return lacksCapacity && rq.keys[id] == nil
}

// takeInFlood decides a request for a new key without contacting the key's owner, during a flood of
// new keys. It counts the key in this node's own table, from which the count is later replicated to
// the owner. With N serving nodes, the key may use 1/N of its limit in this way. A key that needs
// more, or has a closure, is evidently in real use, so it gets a regular token request unless the cache is completely
// full.
func (c *Core) takeInFlood(r *Request) (v Verdict, decided bool) {
	if r.Rule.Strict {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	full := len(c.requester.keys) >= maxRemoteKeysHard
	if c.cluster.closureOf(r.ID) != nil {
		return Verdict{Retry: time.Second}, full
	}
	v = c.owner.takeFraction(r)
	return v, v.OK || full
}

// takeFraction decides a request from this node's own table, as if the key had 1/N of its limit.
func (o *owner) takeFraction(r *Request) (v Verdict) {
	var k count.Key
	k.Open(o.counts, o.now, r.ID, new(r.Rule.Fraction(1, max(1, o.serving))))
	if need := max(r.Cost, 1); need > k.Remaining {
		v.Retry = max(k.WaitFor(need), time.Millisecond)
	} else {
		v.OK = true
		if r.Cost > 0 {
			v.Tag = o.count(&k, r.Cost, true, 0).Tag
		}
	}
	v.Remaining, v.Reset = max(0, k.Remaining), k.Reset()
	o.stats.AtOwner++
	return v
}

// endTransient evicts an idle remoteKey that was created while the cache was full. A key that has
// used half of its limit stays cached if possible. Otherwise this node would lose that information,
// and would again admit the key's requests without waiting for the owner.
func (rq *requester) endTransient(rk *remoteKey) {
	rq.returnTokens(rk)
	if rk.rule.HalfSpent(rk.remaining) && rq.cached.len() < maxRemoteKeysSpent {
		rk.transient = false
		rq.cached.push(rk)
	} else {
		rq.evict(rk)
	}
}
