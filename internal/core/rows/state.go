package rows

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// Keep stores a peer's merged row, so that [Exchange.State] can pass it on.
func (x *Exchange) Keep(now int64, row *ledger.Row, packet []byte) {
	if l := x.incarnations[row.Node]; l.inc != row.Inc {
		x.incarnations[row.Node] = incarnation{row.Inc, now}
	}
	if row.Only != nil {
		return // a per-peer copy is useless to other nodes
	}
	if h, err := wire.Peek(packet); err == nil && h.Kind == wire.KindRow {
		x.packets[row.Node] = slices.Clone(packet)
		delete(x.rebuilt, row.Node)
		return
	}
	x.rebuilt[row.Node] = row
}

// DropLeavers drops the stored rows of nodes outside the roster. Call it only when an epoch is
// activated, because until then peers need the departing nodes' rows, which acknowledge the epoch.
func (x *Exchange) DropLeavers() {
	left := func(id ledger.NodeID) bool { return id != x.node.ID && x.node.Epoch.Position(id) < 0 }
	maps.DeleteFunc(x.packets, func(id ledger.NodeID, _ []byte) bool { return left(id) })
	maps.DeleteFunc(x.rebuilt, func(id ledger.NodeID, _ *ledger.Row) bool { return left(id) })
}

// State returns the newest full row of every node, for the periodic full state exchange
// (push/pull). Rows beyond the size limit are omitted. Each node starts the list with its own row,
// so different nodes omit different rows.
func (x *Exchange) State() []byte {
	for id, row := range x.rebuilt {
		x.packets[id] = x.encodeFull(row)
	}
	clear(x.rebuilt)
	if x.own != nil {
		x.packets[x.node.ID] = x.encodeFull(x.own)
	}
	blob := make([]byte, 0, x.stateSize)
	ids := slices.SortedFunc(maps.Keys(x.packets), cmp.Compare[ledger.NodeID])
	own, _ := slices.BinarySearch(ids, x.node.ID)
	for _, id := range slices.Concat(ids[own:], ids[:own]) {
		if len(x.packets[id]) == 0 {
			continue
		}
		longer, err := wire.AppendState(blob, x.packets[id])
		if err != nil {
			x.node.CountDrop("state-too-large")
			continue
		}
		blob = longer
	}
	x.stateSize = len(blob) + len(blob)/16
	return blob
}

// encodeFull encodes a row with all its sections. It returns nil on failure.
func (x *Exchange) encodeFull(row *ledger.Row) []byte {
	ep := x.epochs.Epoch(row.Epoch)
	if ep == nil {
		return nil
	}
	packet, err := x.enc.Whole(row, ep)
	if err != nil {
		x.node.CountDrop("row-" + wire.ReasonOf(err).String())
		return nil
	}
	return slices.Clone(packet)
}

// heldRows are rows from a peer's state that belong to an epoch which this node does not have yet.
type heldRows struct {
	epoch   ledger.EpochID
	packets [][]byte
}

// HoldIfEarly keeps a packet from a peer's state if it is a row under an unknown epoch. A returning node gets
// that state before the epoch. Reachable peers soon send new rows, but the last row of an unreachable one, which
// may acknowledge the epoch, would otherwise arrive only with the next state, up to a minute later.
func (x *Exchange) HoldIfEarly(packet []byte) {
	h, err := wire.Peek(packet)
	if err != nil || h.Kind != wire.KindRow || x.epochs.Epoch(h.Epoch) != nil || h.Epoch.Less(x.held.epoch) {
		return
	}
	if h.Epoch != x.held.epoch {
		x.held = heldRows{epoch: h.Epoch}
	}
	if len(x.held.packets) < wire.MaxNodes {
		x.held.packets = append(x.held.packets, slices.Clone(packet))
	}
}

// TakeHeld returns and discards the held rows of an epoch that has arrived.
func (x *Exchange) TakeHeld(id ledger.EpochID) (packets [][]byte) {
	if id == x.held.epoch {
		packets, x.held = x.held.packets, heldRows{}
	}
	return packets
}
