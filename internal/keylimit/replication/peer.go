package replication

import (
	"hash/fnv"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// peer is the local state for one node of the cluster, which may be this node.
type peer struct {
	name   string
	hash   uint64
	link   *Link
	emit   func(wire.Header, []byte)
	member bool

	hello    wire.Hello // the latest hello from the peer, if hasHello
	helloAt  int64      // when that hello was sent, by the peer's clock
	hasHello bool
	live     bool
	silent   bool
	liveAt   int64  // when the peer was last live or sent a hello, or else when this entry was created
	session  uint64 // changes whenever items sent to the peer may have been lost
	restarts int    // incremented whenever the peer restarts

	hasProtocol bool // it has announced a protocol number, and so reads sessions and closures

	sentHello   wire.Hello // the last hello sent to the peer
	helloDue    int64
	helloSentAt int64

	exchange
	unconfirmed []processedPacket // see doubts.go

	copied   slotSet  // the slots whose counts this node sends to the peer
	handover handover // the progress of sending this peer the counts of its slots
	transfer transfer // the progress of sending this peer the counts of strict limits
	// spreadUntil is the value of cluster.swept up to which sweeps send this peer the counts that have passed half.
	spreadUntil int

	rosterAt          int64  // when the peer's current incarnation first announced its current roster
	markerIncarnation uint64 // the peer's last incarnation, as this node saved it at its last clean shutdown (see marker.go)
	transferReceived  bool   // the peer has sent its strict counts under the current roster
	markerChecked     bool   // the peer has reported the last incarnation of this node that it saw; see marker.go

	supporter
	suspect
}

// exchange is what this node and a peer have delivered to each other in the present session.
type exchange struct {
	stated       wire.Session // by the peer's latest hello
	own, sentOwn wire.Session // for the peer, and as it was last sent

	holdsReserves  bool // this node withholds the peer's local reserves
	list           closureList
	missedClosures bool
}

// responds reports whether the peer is live, and acknowledges packets in time.
func (p *peer) responds() bool { return p.live && !p.silent }

// needsResend reports whether an item that was sent to a peer in the given session should be sent again:
// the link may have lost it, or the peer is silent and the item's key is now routed to another node.
func needsResend(sentTo *peer, session uint64, routedTo *peer) bool {
	return sentTo.session != session || sentTo.silent && routedTo != sentTo
}

// takesBulk reports whether a bulk transfer to the peer may continue now.
func (p *peer) takesBulk() bool { return p.link.HasBulkCapacity() && !p.congested() }

// takesOptional reports whether the link has room for bulk items that can also be sent later. Steady requests do not
// count, or a long link would never have any.
func (p *peer) takesOptional() bool { return p.link.HasBulkCapacity() && !p.busy() }

// accepts reports whether items for the peer, which may be nil, are queued rather than dropped.
func (p *peer) accepts() bool { return p != nil && p.live && p.link.Backlog() < backlogMax }

func hashOf(names ...string) uint64 {
	h := fnv.New64a()
	for _, name := range names {
		h.Write([]byte(name))
		h.Write([]byte{0})
	}
	return max(1, mix(h.Sum64()))
}

func countOf(peers []*peer, is func(*peer) bool) (n int) {
	for _, p := range peers {
		if is(p) {
			n++
		}
	}
	return n
}
