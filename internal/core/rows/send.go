package rows

import (
	"bytes"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// A row that fits in a datagram is sent in full, and a larger one as a delta (package wire). The
// recipients depend on the node's activity:
//
//   - A node with loans or an urgent change sends each row to every peer.
//   - A calm node has loans, but no request depends on them (calm.go). It sends a row to all peers
//     every calmEvery ticks, without relay.
//   - A quiet node has no loans. It sends each row to a fifth of the peers in rotation, and to the
//     peers on lossy paths. Every fullEvery-th row goes to all peers. In a liveness window of 15
//     ticks, each peer thus gets about four rows.
//   - An idle node has had no loans and no updates for a liveness window. It sends a row to all
//     peers every quietEvery ticks.
//
// While rows are getting lost, a quiet node has one relayed at once and then every fullEvery ticks, and an idle
// node every relayEvery ticks (relay.go).
//
// A peer that has just started or returned gets every row until it acknowledges one (reply.go).
//
// With copiesFrom or more members, the vector of acknowledged rows dominates a row's size. So each
// peer gets a copy that has only its own entry of that vector:
//
//   - Every fullEvery-th row goes to all peers in full, as does every row during a change of epoch.
//     Outside such a change, rows are relayed like those of a quiet node.
//     Confirming a restart, activating an epoch and checking agreement need full rows.
//   - Peers that started recently get full rows, which confirm their start.
//   - An urgent row goes to all peers.
//   - A node with loans sends every row to its lenders and borrowers. Other peers get every restEvery-th
//     row, or 5 per liveness window by default. At 5 % loss, all five are lost once in 3 million windows.
//   - A quiet or idle node keeps the schedule of a small cluster. Every second row of an idle one is full.
//
// With 330 members, 5 rows/s, full rows of 430 bytes and copies of 90, a node sends 329 * 5/s * 8 *
// (11/12*(90+60)/3 + 1/12*(430+60)) = 1.1 Mbit/s instead of 6.4, plus urgent rows.
const (
	copiesFrom = 64
	fullEvery  = 12
	restEvery  = 3
	quietEvery = 5
	relayEvery = 2 * quietEvery
)

// Overhead is the number of bytes that framing, encryption and the label add to a packet.
const Overhead = 60

// rowBudget is the target bandwidth of a node's gossip rows, in bytes per peer and tick. A single
// large change may exceed it.
const rowBudget = 850

// Send gossips this node's row to its peers. changed means that the row has an urgent update, and
// quiet that the node has no loans.
func (x *Exchange) Send(now int64, row *ledger.Row, changed, quiet bool) {
	packet := x.encode(now, row)
	if packet == nil {
		return
	}
	x.turn++
	x.fieldsChanged = x.turn == 1 || !bytes.Equal(row.Tagged, x.fields)
	x.fields = row.Tagged
	if changed || !quiet {
		x.activeAt = now
	}
	each, ok := x.out.(EachNetwork)
	switch {
	case x.calm && !changed && !x.fieldsChanged:
		x.toAll = now
		each.PublishEach(changed, func(string, bool) []byte { return packet })
	case !ok || x.changing(now) || x.replyNeedsRelay(now) || x.relaysRow(now, changed || !quiet):
		x.toAll, x.fullToAll, x.relayed = now, now, now
		x.out.Publish(packet, changed)
	default:
		x.sendEach(now, each, slices.Clone(packet), changed, changed || !quiet)
	}
}

// encode makes row the current one, and returns its packet, or nil if it cannot be encoded. It sends all peers
// what they need to decode the packet.
func (x *Exchange) encode(now int64, row *ledger.Row) []byte {
	// Compute the bytes that this row may use. The encoder fills any spare bytes by repeating
	// earlier changes, for peers that missed them.
	share := rowBudget * min(now-x.at, x.node.Tick.Nanoseconds()) / x.node.Tick.Nanoseconds()
	x.enc.SetLimit(int(share) - Overhead)
	packet, extra, err := x.enc.Row(row, x.epochs.Epoch(row.Epoch))
	if packet == nil {
		x.node.CountDrop("row-" + wire.ReasonOf(err).String())
		return nil
	}
	header, _ := wire.Peek(packet)
	x.sendsDeltas = header.Kind != wire.KindRow
	x.own = row
	x.size = len(packet)
	x.at = now
	for _, p := range extra {
		x.out.Spread(p)
	}
	return packet
}

// relaysRow reports whether the current row goes to all peers in full, and is relayed. active means that the
// node has loans or an urgent update.
func (x *Exchange) relaysRow(now int64, active bool) bool {
	if x.idle(now) {
		return x.relayIsDue(now)
	}
	if !x.sendsCopies() && (active || !x.maySendLess()) {
		return true
	}
	if !x.maySendLess() {
		return x.fullRowIsDue(now)
	}
	return x.losesRows(now) && x.ticksSince(now, x.relayed) >= fullEvery
}

// fullRowIsDue reports whether the current row goes to all peers in full.
func (x *Exchange) fullRowIsDue(now int64) bool {
	if x.idle(now) {
		return x.ticksSince(now, x.toAll) >= quietEvery && x.ticksSince(now, x.fullToAll) >= relayEvery
	}
	return x.ticksSince(now, x.fullToAll) >= fullEvery
}

func (x *Exchange) sendsCopies() bool { return len(x.epochs.Epoch(x.own.Epoch).Roster) >= copiesFrom }

// sendEach sends the current row, whose full encoding is given, to the peers that need it now.
func (x *Exchange) sendEach(now int64, each EachNetwork, full []byte, changed, active bool) {
	copies, idle := x.sendsCopies(), x.idle(now)
	all := idle && x.ticksSince(now, x.toAll) >= quietEvery
	if x.fullRowIsDue(now) {
		x.fullToAll, all, copies = now, true, false
	}
	if all {
		x.toAll = now
	}
	if copies && x.enc.StartCopies(x.own, x.epochs.Epoch(x.own.Epoch)) != nil {
		x.out.Publish(full, changed)
		return
	}
	needsRow := func(id ledger.NodeID, lossy bool) bool {
		turn := x.turn + uint64(id)
		switch {
		case all:
			return true
		case idle:
			return lossy
		case active || !x.maySendLess(): // only in a large cluster; see relaysRow
			return turn%restEvery == 0 || changed || x.node.Ledger.Dealing(id)
		}
		return turn%quietEvery == 0 || lossy
	}
	each.PublishEach(changed, func(name string, lossy bool) []byte {
		id, ok := x.node.Dir.Lookup(name)
		switch {
		case !ok || x.needsEveryRow(now, id):
			return full
		case !needsRow(id, lossy):
			return nil
		case !copies || x.recentlyStarted(now, id):
			return full
		}
		if p := x.enc.Copy(id); p != nil {
			x.size = len(p)
			return p
		}
		return full
	})
}

// Last returns the last gossip row that this node sent, or nil.
func (x *Exchange) Last() *ledger.Row { return x.own }

// Wake records that the node has an update to publish, so that it does not count as idle.
func (x *Exchange) Wake(now int64) { x.activeAt = now }

// MaySkip reports whether this tick's row can be skipped, because the node is calm or idle, and no
// peer needs a row yet.
func (x *Exchange) MaySkip(now int64) bool {
	switch {
	case x.node.Urgent || x.ReplyIsDue():
		return false
	case x.calm:
		return x.ticksSince(now, x.toAll) < calmEvery
	}
	rowIsDue := x.ticksSince(now, x.toAll) >= quietEvery || x.relayIsDue(now)
	return x.idle(now) && !rowIsDue && x.node.Ledger.Quiet() && x.maySkipTicks(now)
}

// maySkipTicks reports whether the network and the state of the cluster allow ticks without a row.
func (x *Exchange) maySkipTicks(now int64) bool {
	each, ok := x.out.(EachNetwork)
	if !ok || !x.maySendLess() || each.Lossy() || x.changing(now) {
		return false
	}
	return !slices.ContainsFunc(x.node.Epoch.Roster, func(m ledger.Member) bool {
		return m.ID != x.node.ID && x.hears(now, m.ID) && x.needsEveryRow(now, m.ID)
	})
}

// idle reports whether the node has had no update and no loan for a liveness window, and may send less.
func (x *Exchange) idle(now int64) bool {
	return now-x.activeAt >= x.node.Live.Nanoseconds() && x.maySendLess()
}

// maySendLess reports whether a node may gossip less often. The timeout after which
// peers consider the node down must be long enough to cover three messages at the lower frequency.
func (x *Exchange) maySendLess() bool { return x.node.Live >= 3*quietEvery*x.node.Tick }

// ticksSince returns the time since at, rounded to the nearest tick.
func (x *Exchange) ticksSince(now, at int64) int64 {
	tick := x.node.Tick.Nanoseconds()
	return (now - at + tick/2) / tick
}

// Gap returns the minimum interval between gossip rows that keeps their bandwidth within rowBudget.
// The limit matters with many budgets, because some budget then always has an urgent change.
func (x *Exchange) Gap() int64 {
	return (x.node.Tick.Nanoseconds() * int64(x.size+Overhead) / rowBudget)
}

// changing reports whether this node or a live peer is switching epochs, or peers have not yet
// confirmed this incarnation.
func (x *Exchange) changing(now int64) bool {
	s := x.node.Ledger.Standing()
	if x.node.Ledger.Active() != x.node.Epoch.ID || !s.Acked || s.Recovering {
		return true
	}
	for _, m := range x.node.Epoch.Roster {
		if r := x.node.Ledger.PeerRow(m.ID); r != nil && r.Epoch != x.node.Epoch.ID && x.node.Ledger.Live(now, m.ID) {
			return true
		}
	}
	return false
}

// SpreadEpoch sends an epoch to every live peer.
func (x *Exchange) SpreadEpoch(e *ledger.Epoch) {
	for _, p := range x.encodeEpoch(e) {
		x.out.Spread(p)
	}
}

// SendEpoch sends an epoch to one peer.
func (x *Exchange) SendEpoch(to ledger.NodeID, e *ledger.Epoch) {
	for _, p := range x.encodeEpoch(e) {
		x.sendTo(x.node.Dir.Name(to), p)
	}
}

// SendChunk sends one chunk of a large message to one peer.
func (x *Exchange) SendChunk(to string, p wire.Parcel) { x.sendTo(to, x.enc.Parcel(p)) }

func (x *Exchange) encodeEpoch(e *ledger.Epoch) [][]byte {
	packets, err := x.enc.Epoch(e)
	if err != nil {
		x.node.CountDrop("epoch-too-large")
		return nil
	}
	return packets
}

func (x *Exchange) sendTo(name string, packet []byte) (sent bool) {
	if name == "" {
		return false
	}
	err := x.out.SendTo(name, slices.Clone(packet))
	if err != nil {
		x.node.CountDrop("not-sent")
	}
	return err == nil
}
