// Package rows sends and receives a node's rows (its periodic gossip messages) and config epochs.
// It sits between package core and the network, and uses package wire for the encoding.
//
// send.go, calm.go, relay.go and reply.go choose which peer gets which row, receive.go requests missing data, and state.go
// keeps the newest rows for push/pull. The package never writes to the ledger, and losing any packet is
// safe.
package rows

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/local"
)

// Network sends packets, best effort. Every call must return at once. A packet larger
// than wire.MaxPacket goes by stream.
type Network interface {
	// Publish sends the node's row to every live peer and offers it for relay. changed means that
	// the row is important enough to send twice on a lossy path. Publish must not retain the
	// packet.
	Publish(packet []byte, changed bool)
	// Spread sends a packet to every live peer. It may keep the packet.
	Spread(packet []byte)
	// SendTo sends a packet to one peer.
	SendTo(name string, packet []byte) error
}

// EachNetwork is a [Network] that can send each peer a different packet. Without it,
// every row goes to every peer.
type EachNetwork interface {
	// PublishEach is like Publish, but without relay. It calls packet for each live peer, and sends
	// that peer the result unless the result is nil. lossy means that rows to the peer are often
	// lost.
	PublishEach(changed bool, packet func(name string, lossy bool) []byte)
	// Lossy reports whether rows to any live peer are often lost.
	Lossy() bool
}

// Epochs looks up config epochs. A gossip row can be decoded only with the epoch under which it was
// published.
type Epochs interface {
	// Epoch returns nil for an unknown id.
	Epoch(id ledger.EpochID) *ledger.Epoch
	// Refuses reports whether the epoch was recently rejected, so that requesting it again is
	// pointless.
	Refuses(now int64, id ledger.EpochID) bool
}

// Exchange handles one node's gossip traffic. The size of its maps keyed by NodeID is bounded by
// the directory of node names.
type Exchange struct {
	node   *local.Node
	out    Network
	epochs Epochs
	enc    *wire.Encoder
	dec    *wire.Decoder

	own            *ledger.Row // the last row sent
	size           int         // size of the last row's packet, or of its per-peer copies, in bytes
	at             int64       // when the last row was sent
	toAll, relayed int64       // when a row was last sent to every peer, and when one was last relayed
	fullToAll      int64       // when a full row was last sent to every peer
	relayUntil     int64       // until when rows count as getting lost; see ObserveLinks
	activeAt       int64       // when the node last had an update or a loan
	incarnations   map[ledger.NodeID]incarnation
	turn           uint64        // the number of calls of Send, by which the peers take turns
	sendsDeltas    bool          // the last row did not fit in a datagram
	fields         ledger.Tagged // the extension fields of the last row of Send

	returnedAt map[ledger.NodeID]int64 // the peers that have not acknowledged a row since they returned
	unanswered []ledger.NodeID         // those of them that have returned since a row was last due

	calm   bool  // as of the last tick; see ObserveCalm
	lateAt int64 // when a calm node last found that rows were missing
	// fieldsChanged means that the last row's extension fields differ from those before. They carry
	// what demand does not show, such as the tenants' usage, so the node is then not calm.
	fieldsChanged bool

	packets map[ledger.NodeID][]byte      // each node's newest full row
	rebuilt map[ledger.NodeID]*ledger.Row // newer rows that came as deltas, not yet encoded
	early   map[ledger.NodeID]earlyDelta
	held    heldRows
	// stateSize is the room for the next result of State, so that it need not grow step by step.
	stateSize int

	// When requests were last sent and served, for rate limiting.
	requestedAt    map[uint64]int64 // for vectors and epochs; at most maxRequested
	respondedAt    int64
	rowRequestedAt map[ledger.NodeID]int64
	rowServedAt    map[string]int64 // at most wire.MaxNodes
}

// earlyDelta is a delta-encoded gossip row that arrived before the row that it builds on.
type earlyDelta struct {
	inc, base, seq uint64
	packet         []byte
}

// incarnation records when an incarnation of a peer was first seen.
type incarnation struct {
	inc uint64
	at  int64
}

// New returns the exchange of a node.
func New(node *local.Node, out Network, epochs Epochs) *Exchange {
	vectors := wire.NewVectors()
	x := &Exchange{
		node: node, out: out, epochs: epochs,
		enc:          wire.NewEncoder(node.Epoch.Root, node.Dir, vectors),
		dec:          wire.NewDecoder(node.Epoch.Root, node.Dir, vectors, epochs.Epoch),
		returnedAt:   map[ledger.NodeID]int64{},
		incarnations: map[ledger.NodeID]incarnation{}, early: map[ledger.NodeID]earlyDelta{},
		packets: map[ledger.NodeID][]byte{}, rebuilt: map[ledger.NodeID]*ledger.Row{},
		requestedAt: map[uint64]int64{}, rowRequestedAt: map[ledger.NodeID]int64{}, rowServedAt: map[string]int64{},
	}
	x.dec.SetMerged(node.Ledger.PeerRow)
	return x
}
