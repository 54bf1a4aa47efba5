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
// its replica, and the nodes that will take those roles after the joins and leaves in progress. It
// sends each of these nodes the entire slot once (the handover), and after that only the counter
// shards that this node changes.
type replicator struct {
	*cluster
	counts *count.Counts
	rights rights
	due    int64
}

// handover tracks which slots have been sent in full to one peer.
type handover struct {
	sent   [table.Slots / 64]uint64
	cursor cursor
	mark   uint64 // the Link.Mark after the last complete slot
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
// reports whether the slot is complete.
func (c *cluster) streamSlot(p *peer, kind wire.Kind, from *count.Counts, at *cursor) bool {
	for p.link.HasBulkCapacity() {
		shards := from.Next(at.slot, max(at.id, table.First(at.slot)))
		for i := range shards {
			if shards[i].End() > c.now {
				shard := count.CopyOf(c.now, &shards[i])
				c.begin(kind).Copy(&shard)
				c.enqueue(p)
			}
		}
		if len(shards) == 0 || shards[0].ID+1 == 0 {
			return true
		}
		at.id = shards[0].ID + 1
	}
	return false
}

func (c *Core) readCopy(now int64, kind wire.Kind) {
	var shard count.Copy
	switch c.reader.Copy(&shard); {
	case !c.reader.OK():
	case kind == wire.KindCopy:
		c.counts.Merge(now, shard, false)
	case kind == wire.KindRight:
		c.replicator.rights.take(shard)
	case shard.TTL > 0 && !c.proposer.counts.Merge(now, shard, false):
		c.voter.recordDroppedCopy(shard.TTL)
	}
}

// newView restarts the handovers of counts after slots were reassigned. It marks each slot as
// unsent for the peers that do not store it. Those peers receive no further changes, so they need
// the entire slot if it is assigned to them later.
func (c *replicator) newView() {
	c.due = 0
	c.rights.newView()
	for _, p := range c.peers {
		if !p.live || p == c.self {
			continue
		}
		for slot := range c.slots {
			if !c.slots[slot].has(p) {
				p.handover.sent[slot/64] &^= 1 << (slot % 64)
			}
		}
		p.handover.cursor = cursor{}
	}
}

// send queues changed shards, write rights and handovers. It reports whether more work is ready.
func (c *replicator) send() (more bool) {
	if c.now >= c.due && !c.shouldDelayCopies() {
		if more = c.counts.Changes(c.now, copyKeys, c.copy); !more {
			c.due = c.now + copyEvery
		}
	}
	more = c.rights.send() || more
	for _, p := range c.peers {
		if p.live && p != c.self {
			c.handOver(p)
		}
	}
	return more
}

// copyNow replicates the changed shards of one key immediately, without waiting for the next
// interval.
func (c *replicator) copyNow(id uint64) {
	shards := c.counts.Find(id)
	for i := range shards {
		if l := &shards[i]; l.Is(table.Dirty) && l.End() > c.now {
			c.copy(count.CopyOf(c.now, l))
		}
	}
}

// copy sends one changed shard to the other nodes in its slot's placement. A congested peer is
// skipped, and is sent the entire slot later.
func (c *replicator) copy(shard count.Copy) {
	o := c.slots[table.SlotOf(shard.ID)]
	if i := slices.Index(o[:], c.self); i >= 0 {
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
		c.begin(wire.KindCopy).Copy(&shard)
		c.enqueue(o[:]...)
	}
}

// handOver sends a peer the entire slots that are assigned to it and that it has not been sent yet, as
// far as the link has capacity.
func (c *replicator) handOver(p *peer) {
	h := &p.handover
	for at := &h.cursor; at.slot < len(c.slots); *at = (cursor{slot: at.slot + 1}) {
		word, bit := &h.sent[at.slot/64], uint64(1)<<(at.slot%64)
		if *word&bit != 0 || !c.slots[at.slot].has(p) {
			continue
		}
		//mutant:hand-over set false
		if c.counts.LenOf(at.slot) > 0 {
			if !c.streamSlot(p, wire.KindCopy, c.counts, at) {
				return
			}
			h.mark = p.link.Mark()
		}
		*word |= bit
	}
}

// handedOver reports whether a peer has acknowledged the counts of all slots that are assigned to
// it, and the rights to increment their counter shards.
func (c *replicator) handedOver(p *peer) bool {
	return p.live && p.handover.cursor.slot == len(c.slots) && c.rights.done() && p.link.Delivered(p.handover.mark)
}

// done reports whether the handover to every live peer is complete.
func (c *replicator) done() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.live && p != c.self && !c.handedOver(p) })
}

func (c *replicator) sweep(slot int) {
	if c.counts.LenOf(slot) == 0 {
		return
	}
	if o := &c.slots[slot]; o[0] != nil && !o.has(c.self) && c.now-c.changedAt > dropAfter && c.done() {
		c.counts.Drop(slot)
	} else {
		c.counts.Sweep(c.now, slot)
	}
}
