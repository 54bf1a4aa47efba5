package rows

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// A peer that has started, or returns after a silence, waits for a row that acknowledges it. That row is news to
// no other peer. If it went to all of them, n nodes that start together would send n³ packets, and nodes that lose each
// other for lack of CPU time would send more with each return. So it goes at once to that peer alone, which then
// gets every row until it has acknowledged one.

// replyTicks is the time in which a peer normally acknowledges a reply.
const replyTicks = 3

// NoteReturn records that a row has arrived from a peer that has just started or returned.
func (x *Exchange) NoteReturn(now int64, id ledger.NodeID) {
	// The next delta may build on the reply, so all peers need a reply that is a delta.
	if _, ok := x.out.(EachNetwork); !ok || x.sendsDeltas {
		x.node.Urgent = true
		return
	}
	x.returnedAt[id] = now
	x.unanswered = append(x.unanswered, id)
}

// ReplyIsDue reports whether a peer that has returned has not been sent a row yet.
func (x *Exchange) ReplyIsDue() bool { return len(x.unanswered) > 0 }

// TakeUnanswered returns the peers that have returned since its last call.
func (x *Exchange) TakeUnanswered() (peers []ledger.NodeID) {
	peers, x.unanswered = x.unanswered, nil
	return peers
}

// Reply is like Send, but sends the row only to the given peers.
func (x *Exchange) Reply(now int64, row *ledger.Row, peers []ledger.NodeID) {
	each, ok := x.out.(EachNetwork)
	packet := x.encode(now, row)
	if !ok || packet == nil {
		return
	}
	each.PublishEach(true, func(name string, _ bool) []byte {
		if id, known := x.node.Dir.Lookup(name); known && slices.Contains(peers, id) {
			return packet
		}
		return nil
	})
}

// replyNeedsRelay reports whether a peer has not acknowledged a reply in time, so that the direct link may be
// broken. All peers get a relayed row, so this applies at most as often as an idle node sends.
func (x *Exchange) replyNeedsRelay(now int64) bool {
	if x.ticksSince(now, x.relayed) < quietEvery {
		return false
	}
	for id, at := range x.returnedAt {
		if x.relayed < at && x.ticksSince(now, at) >= replyTicks && x.needsEveryRow(now, id) {
			return true
		}
	}
	return false
}

// needsEveryRow reports whether a peer may still be waiting for this node to confirm its start or return.
func (x *Exchange) needsEveryRow(now int64, id ledger.NodeID) bool {
	led := x.node.Ledger
	row := led.PeerRow(id)
	if row == nil || !row.Acked {
		return true
	}
	returnedAt, waiting := x.returnedAt[id]
	if !waiting {
		return false
	}
	sent, ok := led.EchoOf(row)
	confirmed, goneAgain := ok && sent >= returnedAt, !x.hears(now, id)
	if confirmed || goneAgain {
		delete(x.returnedAt, id)
	}
	return !confirmed && !goneAgain
}

// hears reports whether a row of a peer has arrived within the liveness window.
func (x *Exchange) hears(now int64, id ledger.NodeID) bool {
	age := x.node.Ledger.Age(now, id)
	return age >= 0 && age <= x.node.Live.Nanoseconds()
}

// recentlyStarted reports whether a peer may still need full rows, which alone confirm a start.
func (x *Exchange) recentlyStarted(now int64, id ledger.NodeID) bool {
	first, ok := x.incarnations[id]
	return !ok || now-first.at < 2*x.node.Live.Nanoseconds()
}
