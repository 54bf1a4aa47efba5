package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"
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
	if r == provisional { // no rows and no state, until both nodes have a fingerprint
		return k == kindUnicast || k == kindLeave || k == kindReach
	}
	return r == sameLineage
}

func (t *peerTable) greetable(name string) *memberlist.Node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		return p.endpoint()
	}
	return nil
}

// greeted records a greeting, and reports whether the sender's entry is outdated and needs a
// push/pull.
func (t *peerTable) greeted(name string, fingerprint uint64, now time.Time) (reconnect bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	switch {
	case p == nil:
	case relate(t.own.Load(), fingerprint) == foreign:
		if p.refused != "" {
			p.refusedAt = now
		}
	case p.member && p.refused == "" && p.fingerprint != fingerprint && announces(p.node, fingerprint):
		p.fingerprint = fingerprint // a delayed row had set an outdated fingerprint
		t.publishLocked()
	case !p.member || p.refused != "" || p.fingerprint != fingerprint: // the entry is outdated
		if now.Sub(p.reconnectedAt) >= reconnectEvery {
			p.reconnectedAt = now
			return true
		}
	}
	return false
}

func announces(n *memberlist.Node, fingerprint uint64) bool {
	announced, ok := parseMeta(n.Meta)
	return ok && announced == fingerprint
}
