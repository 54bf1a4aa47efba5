package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// copyEvery is the interval at which changed counts are replicated. If a key's owner crashes,
	// at most the usage of one such interval is lost.
	copyEvery = int64(100 * time.Millisecond)
	// copyKeys is the number of keys replicated in one Turn, so that requests never wait long for
	// the lock.
	copyKeys = 512
	// dropAfter is how long the assignment of slots to nodes must be unchanged before a node drops
	// the counts of a slot that it has lost. During a rolling deploy, many slots return to the node
	// within that time.
	dropAfter = int64(10 * time.Second)
)

// replicator copies the counts of non-strict limits to the nodes that store each slot: its owner,
// its replica, and the nodes that may take those roles in the joins and leaves in progress. It
// sends each of these nodes the entire slot once (the handover), and after that only the counter
// shards that this node changes.
type replicator struct {
	*cluster
	counts  *count.Counts
	archive *archive
	rights  rights
	due     int64
}

// handover tracks which slots have been sent in full to one peer.
type handover struct {
	sent   slotSet
	cursor cursor
	mark   uint64 // the Link.Mark after the last item that the peer must acknowledge
	// queued is set while all slots and rights are on the link, and never for this node itself. Only then is
	// each charge copied at once (see copyToNextOwners), because such copies would slow the handover down.
	queued  bool
	changed []uint64 // the keys that catchUp has yet to send
}

// markUnsent schedules a slot to be sent in full again once the link has capacity.
func (h *handover) markUnsent(slot int) {
	h.sent[slot/64] &^= 1 << (slot % 64)
	if slot <= h.cursor.slot {
		h.cursor = cursor{slot: slot}
	}
}

// cursor is a position in a scan of the table.
type cursor struct {
	slot int
	id   uint64
}

// streamSlot sends a slot's shards to a peer, starting at the cursor, until the link is full. It
// reports whether the slot is complete. It omits the shards that skip selects, if that is not nil.
func (n *network) streamSlot(p *peer, kind wire.Kind, from *count.Counts, at *cursor, skip func(*peer, count.Copy) bool) bool {
	for p.takesBulk() {
		shards := from.Next(at.slot, max(at.id, table.First(at.slot)))
		n.streamKey(p, kind, shards, skip)
		if len(shards) == 0 || shards[0].ID+1 == 0 {
			return true
		}
		at.id = shards[0].ID + 1
	}
	return false
}

func (n *network) streamKey(p *peer, kind wire.Kind, shards []table.Shard, skip func(*peer, count.Copy) bool) {
	for i := range shards {
		if shards[i].End() <= n.now {
			continue
		}
		shard := count.CopyOf(n.now, &shards[i])
		if skip == nil || !skip(p, shard) {
			n.begin(kind).Copy(&shard)
			n.enqueueBulk(p)
		}
	}
}

// newView restarts the handovers of counts after slots were reassigned. It marks each slot as
// unsent for the peers that do not store it. Those peers receive no further changes, so they need
// the entire slot if it is assigned to them later.
func (r *replicator) newView() {
	r.due = 0
	r.rights.newView()
	for _, p := range r.peers {
		if !p.live || p == r.self {
			continue
		}
		for i, copied := range &p.copied {
			p.handover.sent[i] &= copied
		}
		p.handover.cursor = cursor{}
		p.handover.queued, p.handover.changed = false, nil
		r.spreadAgain(p)
	}
}

// send queues changed shards, write rights and handovers. It reports whether more work is ready.
func (r *replicator) send() (more bool) {
	if r.now >= r.due && !r.shouldDelayCopies() {
		if more = r.counts.Changes(r.now, copyKeys, r.copyChange); !more {
			r.due = r.now + copyEvery
		}
	}
	more = r.rights.send() || more
	for _, p := range r.peers {
		if p.live && p != r.self {
			r.handOver(p)
			r.catchUp(p)
			p.own.HandedOver = p.own.HandedOver || r.handedOver(p)
		}
	}
	return more
}

// catchUp ends a handover with the keys that a peer may take over, and that have changed since their last
// copy. The regular copies would not do, because any busy link postpones them. The keys are listed once,
// when all slots are on the link, so that further charges cannot keep the handover from ending.
func (r *replicator) catchUp(p *peer) {
	h := &p.handover
	if !r.allQueued(p) {
		h.queued, h.changed = false, nil
		return
	}
	if r.leavesWithout(p) {
		return
	}
	if !h.queued && (r.state() == wire.Leaving || p.hello.State == wire.Joining) {
		h.changed = r.counts.DirtyIDs(func(id uint64) bool { return r.mayTakeOver(p, table.SlotOf(id)) })
		h.mark = p.link.Mark() // covers the regular copies so far
	}
	h.queued = true
	for len(h.changed) > 0 && p.takesBulk() {
		r.streamKey(p, wire.KindCopy, r.counts.Find(h.changed[0]), nil)
		h.changed, h.mark = h.changed[1:], p.link.Mark()
	}
}

// leavesWithout reports whether this node may leave without catchUp for a peer. Otherwise every leave would wait until
// a failed peer is declared dead. It does wait for a joining peer, which serves once it hears that the handover has ended.
func (r *replicator) leavesWithout(p *peer) bool {
	return r.state() == wire.Leaving && p.silent && p.hello.State != wire.Joining
}

func (r *replicator) allQueued(p *peer) bool {
	return p.handover.cursor.slot == len(r.slots) && r.rights.done()
}

// copyNow replicates the changed shards of one key immediately, without waiting for the next
// interval.
func (r *replicator) copyNow(id uint64) { r.copyNowTo(*r.placementOf(id), id) }

// copyToNextOwners is copyNow for the nodes that may take the key over before the next interval, and would
// then admit its latest units again. Like the regular copies, these are postponed while the link is busy.
// Otherwise one key could congest it, which restarts the handover.
func (r *replicator) copyToNextOwners(id uint64) {
	o := r.placementOf(id)
	for _, p := range o {
		if p != nil {
			r.copyToNextOwner(p, id)
		}
	}
	for _, p := range r.moving {
		if !o.has(p) {
			r.copyToNextOwner(p, id)
		}
	}
}

func (r *replicator) copyToNextOwner(p *peer, id uint64) {
	if p.handover.queued && !p.busy() && r.mayTakeOver(p, table.SlotOf(id)) {
		r.copyNowTo(placement{p}, id)
	}
}

// copyNowTo is copyNow for some of the nodes that store the key's slot.
func (r *replicator) copyNowTo(nodes placement, id uint64) {
	shards := r.counts.Find(id)
	for i := range shards {
		if l := &shards[i]; l.Is(table.Dirty) && l.End() > r.now {
			r.copyTo(nodes, count.CopyOf(r.now, l))
		}
	}
}

// copy sends one changed shard to the other nodes in its slot's placement, and to those that may take it over.
func (r *replicator) copy(shard count.Copy) {
	o := r.placementOf(shard.ID)
	r.copyTo(*o, shard)
	for _, p := range r.moving {
		if !o.has(p) && r.mayTakeOver(p, table.SlotOf(shard.ID)) {
			r.copyTo(placement{p}, shard)
		}
	}
}

// copyTo skips a congested peer, which is sent the entire slot later.
func (r *replicator) copyTo(o placement, shard count.Copy) {
	if i := slices.Index(o[:], r.self); i >= 0 {
		o[i] = nil
	}
	for i, p := range o {
		if p != nil && p.congested() {
			p.handover.markUnsent(table.SlotOf(shard.ID))
			o[i] = nil
		}
	}
	//mutant:copy-changes set false
	if o != (placement{}) {
		r.begin(wire.KindCopy).Copy(&shard)
		r.enqueue(o[:]...)
	}
}

// handOver sends a peer the entire slots that are assigned to it and that it has not been sent yet, as
// far as the link has capacity.
func (r *replicator) handOver(p *peer) {
	h := &p.handover
	for at := &h.cursor; at.slot < len(r.slots); *at = (cursor{slot: at.slot + 1}) {
		slot := min(p.copied.next(at.slot, &h.sent), len(r.slots))
		if slot != at.slot {
			*at = cursor{slot: slot}
		}
		if slot == len(r.slots) {
			return
		}
		// Expired shards are not sent, so last month's must be archived first. That can move the
		// cursor back, if the link is congested.
		r.archive.collect(r.now, slot)
		if at.slot != slot {
			return
		}
		//mutant:transfer-shards set false
		if r.counts.LenOf(at.slot) > 0 {
			if !r.streamSlot(p, wire.KindCopy, r.counts, at, nil) {
				return
			}
			h.mark = p.link.Mark()
		}
		h.sent.add(slot)
	}
}

// handedOver reports whether a peer has acknowledged the counts of all slots that are assigned to
// it, and the rights to increment their counter shards.
func (r *replicator) handedOver(p *peer) bool {
	h := &p.handover
	caughtUp := h.queued && len(h.changed) == 0 || r.leavesWithout(p)
	return p.live && r.allQueued(p) && caughtUp && p.link.Delivered(h.mark)
}

// done reports whether the handover is complete to every peer for which this node waits.
func (r *replicator) done() bool {
	return !slices.ContainsFunc(r.peers, func(p *peer) bool { return r.awaitsHandover(p) && !r.handedOver(p) })
}

func (r *replicator) sweep(slot int) {
	if r.counts.LenOf(slot) == 0 {
		return
	}
	o := &r.slots[slot]
	if o[0] == r.self {
		r.spreadSlot(slot)
	}
	// A stopping node keeps its counts, so that its disk has them if its successors are lost.
	stores := o.has(r.self) || r.mayOwn(r.self, slot)
	lost := !r.leaving && o[0] != nil && !stores && r.now-r.changedAt > dropAfter && r.done()
	switch {
	case !lost:
		r.counts.Sweep(r.now, slot)
	case r.hasRoomForSpent() && r.self.member:
		r.counts.KeepSpent(r.now, slot)
	default:
		r.counts.Drop(slot)
	}
}
