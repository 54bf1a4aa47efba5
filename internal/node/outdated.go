package node

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/node/changes"
)

// Gossip refuses a peer that is too old for this node. This file passes it the evidence that only rows have, and tells
// the key limits about the refusal.

// receivePacket passes a peer's packet to the core, and refuses the peer if that is a row of an outdated node. A relayed
// row is no evidence, because it may come from a process that has been upgraded since.
func (n *Node) receivePacket(now int64, m gossip.Message) {
	before := n.rowOf(m.From)
	n.owned.core.Receive(now, m.From, m.Packet)
	if row := n.rowOf(m.From); row != before && m.Via == gossip.Direct && changes.IsOutdated(row) {
		n.gossip.RefuseOutdated(m.From)
	}
}

func (n *Node) rowOf(name string) *ledger.Row {
	if id, known := n.owned.core.NodeID(name); known {
		return n.owned.core.Ledger().PeerRow(id)
	}
	return nil
}

// isOutnumbered reports whether outdated peers are at least half of the nodes that count the same keys as this one. A
// member that has stopped still counts, since its disk may have the only copy of the latest counts. A replica has no
// disk, and no roster.
func (n *Node) isOutnumbered() bool {
	if !n.gossip.HasOutdated() {
		return false
	}
	members := n.keys.Members()
	outdated, accepted := 0, len(members)
	for _, m := range n.gossip.Members() {
		switch {
		case m.Refused != gossip.RefusedOutdated || m.Fingerprint != n.gossip.Fingerprint():
		case slices.Contains(members, m.Name):
			outdated, accepted = outdated+1, accepted-1
		case n.opts.Replica != nil && m.State <= gossip.Suspect:
			outdated++
		}
	}
	return outdated > 0 && outdated >= accepted
}
