package rows

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// A relayed row arrives where the direct link is broken. But every node receives it several times, which would be
// a large part of the work of an idle or large cluster. So a node that relays only some of its rows does so only while
// rows are getting lost.

// ObserveLinks notes, at each tick, whether rows are getting lost between this node and a peer.
func (x *Exchange) ObserveLinks(now int64) {
	each, ok := x.out.(EachNetwork)
	if !ok {
		return
	}
	missesRows := func(m ledger.Member) bool { return m.ID != x.node.ID && x.missesRows(now, m.ID) }
	if each.Lossy() || slices.ContainsFunc(x.node.Epoch.Roster, missesRows) {
		x.relayUntil = now + x.node.Live.Nanoseconds()
	}
}

// missesRows reports whether a row from or to a peer is overdue. The peer stays live while two times add up to less
// than the liveness window: how long ago its last row arrived, and how old this node's row was that it acknowledged.
// Each is normally at most a third of the window, and may take half.
func (x *Exchange) missesRows(now int64, id ledger.NodeID) bool {
	led, half := x.node.Ledger, x.node.Live.Nanoseconds()/2
	row := led.PeerRow(id)
	if row == nil {
		return true
	}
	sent, acknowledged := led.EchoOf(row)
	age := led.Age(now, id)
	return !acknowledged || age > half || now-age-sent > half
}

func (x *Exchange) losesRows(now int64) bool { return now < x.relayUntil }

// relayIsDue reports whether an idle node's next row is relayed.
func (x *Exchange) relayIsDue(now int64) bool {
	return x.losesRows(now) && x.ticksSince(now, x.relayed) >= relayEvery
}
