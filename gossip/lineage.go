package gossip

import (
	"fmt"
	"strings"
	"time"
)

// relation says whether two nodes belong to the same cluster, according to their cluster
// fingerprints.
type relation uint8

const (
	// foreign: both nodes have a fingerprint, and the two differ. The nodes exchange no rows, state
	// or unicast packets.
	foreign relation = iota
	// sameLineage: the fingerprints are equal, so the nodes exchange all kinds of frame.
	sameLineage
	// provisional: one of the two nodes has no fingerprint yet. They accept each other as members
	// and exchange unicast packets, but no rows and no state.
	provisional
)

func relate(a, b uint64) relation {
	switch {
	case a == 0 || b == 0:
		return provisional
	case a == b:
		return sameLineage
	default:
		return foreign
	}
}

// carries reports whether frames of kind k are accepted from a node with this relation.
func (r relation) carries(k kind) bool {
	return r == sameLineage || r == provisional && (k == kindUnicast || k == kindLeave || k == kindReach)
}

// announceWait is a minimal timeout for memberlist broadcasts whose completion the caller need not
// wait for. A broadcast that times out stays queued and is still sent.
const announceWait = time.Millisecond

// Fingerprint returns the fingerprint that this node currently announces, see Config.Fingerprint.
func (g *Gossip) Fingerprint() uint64 { return g.peers.own.Load() }

// SetFingerprint sets and announces the node's lineage (cluster identity). While the node had no
// fingerprint, it accepted members of any cluster. From now on, it refuses those whose fingerprint
// differs from fp.
func (g *Gossip) SetFingerprint(fp uint64) {
	foreignPeers, changed := g.peers.setOwn(fp)
	if !changed {
		return
	}
	g.metrics.refused.WithLabelValues(reasonFingerprint).Add(float64(len(foreignPeers)))
	if len(foreignPeers) > 0 {
		g.log.Warn("members refused: they were bootstrapped with a different configuration", "peers", strings.Join(foreignPeers, ","), "ours", fmt.Sprintf("%016x", fp))
	}
	g.shutdownMu.RLock()
	defer g.shutdownMu.RUnlock()
	if !g.closed && !g.offline.Load() {
		g.announce()
		// The broadcast may miss some foreign peers, and the others do not relay what they refuse.
		for _, name := range foreignPeers {
			g.joiner.requestReconnect(name)
		}
	}
}

// announce broadcasts the current metadata. The only possible error is the expected timeout. Calls
// are serialized, or older metadata could overtake newer.
func (g *Gossip) announce() {
	g.announcing <- struct{}{}
	_ = g.ml.Load().UpdateNode(announceWait)
	<-g.announcing
}
