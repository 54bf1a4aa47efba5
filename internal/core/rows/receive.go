package rows

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

const (
	// Maximum number of tracked requests for missing acknowledgement vectors and epochs.
	maxRequested = 256
	requestGap   = int64(time.Second) // minimum interval between requests for the same acknowledgement vector
	// epochGap is the minimum interval between requests for the same config epoch. It is shorter
	// than requestGap because many peers can supply an epoch.
	epochGap    = 3 * requestGap / 10
	responseGap = 8 * int64(time.Millisecond)   // minimum interval between responses that may take many packets
	repairGap   = 300 * int64(time.Millisecond) // minimum interval between requests for one peer's row
	repairRest  = 100 * int64(time.Millisecond) // minimum interval between row repairs sent to one peer
)

// Decode decodes a packet. If that fails, it counts a drop. If the packet depends on data that is
// missing here (the base row of a delta, an acknowledgement vector or an epoch), Decode also
// requests that data.
func (x *Exchange) Decode(now int64, from string, packet []byte) (m wire.Message, ok bool) {
	m, err := x.dec.Decode(packet)
	if err != nil && wire.ReasonOf(err) != wire.ReasonStale {
		x.node.CountDrop(wire.ReasonOf(err).String())
		x.requestMissing(now, from, packet, err)
	}
	return m, err == nil
}

func (x *Exchange) requestMissing(now int64, from string, packet []byte, err error) {
	var lost *wire.LostBaseError
	var vector *wire.UnknownVectorError
	var unknown *wire.UnknownEpochError
	switch {
	case errors.As(err, &lost):
		x.awaitBase(now, packet, lost)
	case errors.As(err, &vector):
		// After a restart, rows can arrive before the sender's address is known. If sending fails,
		// the next row triggers the request again.
		if x.mayRequest(now, vector.Digest, requestGap) && !x.sendTo(from, x.enc.VectorWanted(vector.Digest)) {
			delete(x.requestedAt, vector.Digest)
		}
	case errors.As(err, &unknown):
		if !x.epochs.Refuses(now, unknown.ID) && x.mayRequest(now, unknown.ID.Hash, epochGap) {
			x.sendTo(from, x.enc.EpochWanted(unknown.ID))
		}
	}
}

// mayRequest limits the rate of requests for the same item.
func (x *Exchange) mayRequest(now int64, what uint64, gap int64) bool {
	if at, ok := x.requestedAt[what]; ok && now-at < gap {
		return false
	}
	if len(x.requestedAt) >= maxRequested {
		clear(x.requestedAt)
	}
	x.requestedAt[what] = now
	return true
}

// awaitBase handles a delta-encoded gossip row that cannot be decoded, because the earlier row that
// it builds on (its base) has not arrived. It buffers the delta in case the base is merely delayed,
// and asks the publisher for the complete row.
func (x *Exchange) awaitBase(now int64, packet []byte, e *wire.LostBaseError) {
	if e.Node < 0 || e.Node == x.node.ID {
		return
	}
	h, buffered := x.early[e.Node]
	newer := e.Inc > h.inc || e.Inc == h.inc && e.Seq > h.seq // only a node's newest delta is kept
	if !buffered || newer {
		x.early[e.Node] = earlyDelta{e.Inc, e.Base, e.Seq, slices.Clone(packet)}
	}
	if at, ok := x.rowRequestedAt[e.Node]; ok && now-at < repairGap {
		return
	}
	x.rowRequestedAt[e.Node] = now
	x.sendTo(x.node.Dir.Name(e.Node), x.enc.RowWanted(e.Inc, e.Have))
}

// Unblocked returns the buffered delta packet that can be decoded now that row has arrived, or nil.
func (x *Exchange) Unblocked(row *ledger.Row) []byte {
	h, ok := x.early[row.Node]
	if !ok {
		return nil
	}
	olderThanBase := row.Inc < h.inc || row.Inc == h.inc && row.Seq < h.base
	if olderThanBase { // the row that the delta builds on may still arrive
		return nil
	}
	delete(x.early, row.Node)
	if row.Inc == h.inc && row.Seq < h.seq {
		return h.packet
	}
	return nil
}

// ServeRow sends this node's current row to a peer that could not decode a delta. inc and have are
// the incarnation and sequence number of the newest row that the peer has from this node.
func (x *Exchange) ServeRow(now int64, from string, inc, have uint64) {
	if at, ok := x.rowServedAt[from]; x.own == nil || ok && now-at < repairRest {
		return
	}
	if len(x.rowServedAt) >= wire.MaxNodes {
		clear(x.rowServedAt)
	}
	x.rowServedAt[from] = now
	packet, err := x.enc.Repair(x.epochs.Epoch(x.own.Epoch), inc, have)
	if err != nil {
		x.node.CountDrop("row-" + wire.ReasonOf(err).String())
	}
	if packet != nil {
		x.sendTo(from, packet)
	}
}

// ServeVector sends a peer the acknowledgement vector with the requested digest.
func (x *Exchange) ServeVector(now int64, to string, digest uint64) {
	x.respond(now, to, x.enc.Vector(digest))
}

// ServeEpoch sends a peer the epoch that it requested. It does nothing if e is nil.
func (x *Exchange) ServeEpoch(now int64, to string, e *ledger.Epoch) {
	if e == nil {
		return
	}
	if packets, err := x.enc.Epoch(e); err == nil {
		x.respond(now, to, packets)
	}
}

// respond sends the packets that a peer requested, at most once per responseGap, so that forged
// requests cannot make a node flood its peers.
func (x *Exchange) respond(now int64, to string, packets [][]byte) {
	if len(packets) == 0 || now-x.respondedAt < responseGap {
		return
	}
	x.respondedAt = now
	for _, p := range packets {
		x.sendTo(to, p)
	}
}
