package gossip

import (
	"slices"

	"github.com/subak-io/subak/internal/base/protocol"
)

// This file refuses outdated peers: those that speak a protocol which this node would misread (rule "refuse-outdated").
//
// A peer whose metadata states a protocol number is never outdated. One without a number is accepted until it shows
// that it is outdated: by the flags in its metadata, or by a packet for which the caller invokes RefuseOutdated. An
// outdated peer remains a member of memberlist, so that this node sees when it stops or is upgraded. But it is sent
// nothing except greetings, and only its greetings and its leave are received. Greetings keep either side from
// bootstrapping a second cluster in the belief that the other is gone.

// RefusedOutdated is the [Member].Refused of a peer that must be upgraded before it can be in this node's cluster.
const RefusedOutdated = "outdated"

// RefuseOutdated refuses a peer, because one of its packets shows that it is outdated. The refusal ends when another
// process runs under the peer's name. It has no effect on a peer that states a protocol number.
func (m *membership) RefuseOutdated(name string) { m.peers.setShownOutdated(name, true) }

// HasOutdated reports whether Members lists an outdated peer, which may have stopped. It takes no lock.
func (m *membership) HasOutdated() bool { return len(*m.peers.outdated.Load()) > 0 }

// reportOutdated is called with the lock of the peer table held.
func (r *receiver) reportOutdated(name string) {
	r.metrics.refused.WithLabelValues(RefusedOutdated).Inc()
	r.log.Error("peer refused: "+protocol.OutdatedAdvice, "peer", name)
	offer(r.arrivals, struct{}{}) // the caller may have to stop what it does together with that peer
}

// metaIsOutdated reports whether node metadata shows that the node is outdated.
func metaIsOutdated(meta []byte) bool {
	hasFlags := len(meta) > metaBytes && meta[metaBytes] == protocol.GossipFlags
	return !hasFlags && parseProtocol(meta) == 0
}

func (p *peer) isOutdated() bool {
	n := p.endpoint()
	if n == nil {
		return false
	}
	//mutant:refuse-outdated set false
	return metaIsOutdated(n.Meta) || p.shownOutdated && parseProtocol(n.Meta) == 0
}

// isOutdated takes no lock.
func (t *peerTable) isOutdated(name string) bool { return slices.Contains(*t.outdated.Load(), name) }

// setShownOutdated records whether the peer's present process has shown that it is outdated.
func (t *peerTable) setShownOutdated(name string, shown bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil && p.shownOutdated != shown {
		p.shownOutdated = shown
		t.publishLocked()
	}
}

// publishOutdatedLocked rebuilds the list of outdated peers, and reports those that it adds.
func (t *peerTable) publishOutdatedLocked() {
	var names []string
	for _, name := range t.namesLocked() {
		if t.byName[name].isOutdated() {
			names = append(names, name)
		}
	}
	before := *t.outdated.Swap(&names)
	for _, name := range names {
		if !slices.Contains(before, name) {
			t.onOutdated(name)
		}
	}
}
