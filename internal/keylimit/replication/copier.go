package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// copyEvery is how often a home sends its changes. It is what a key can gain from a crash.
	copyEvery = int64(100 * time.Millisecond)
	// copyKeys is how many keys one turn copies, so that requests never wait long for the lock.
	copyKeys = 512
	// A node keeps the counts of a slot that it no longer holds until the view has been the same
	// for this long. A rolling deploy gives many slots back sooner.
	dropAfter = int64(10 * time.Second)
)

// replicator sees to it that the nodes in a slot's order have all its counts. Every node sends whole
// slots to each holder once, and from then on what it changes itself.
type replicator struct {
	*cluster
	counts *count.Counts
	rights rights
	due    int64
}

// handover is how far a peer has been sent the slots that it holds.
type handover struct {
	sent   [table.Slots / 64]uint64
	cursor cursor
	mark   uint64 // of the link, after the last whole slot
}

// markUnsent has a slot sent whole once more, when the link has room.
func (h *handover) markUnsent(slot int) {
	h.sent[slot/64] &^= 1 << (slot % 64)
	if slot <= h.cursor.slot {
		h.cursor = cursor{slot: slot}
	}
}

// cursor is a place in a table.
type cursor struct {
	slot int
	id   uint64
}

// streamSlot sends lots from the cursor on until the link is full, and reports whether the slot is done.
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

// newView forgets what was sent to nodes that no longer hold it, since they miss the changes.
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

// send queues changes and whole slots, and reports whether more changes wait.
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

// copyNow sends the changes of one key ahead of the others.
func (c *replicator) copyNow(id uint64) {
	shards := c.counts.Find(id)
	for i := range shards {
		if l := &shards[i]; l.Is(table.Dirty) && l.End() > c.now {
			c.copy(count.CopyOf(c.now, l))
		}
	}
}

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

// handedOver reports whether a peer has received all slots that it holds, and the rights that are due to it.
func (c *replicator) handedOver(p *peer) bool {
	return p.live && p.handover.cursor.slot == len(c.slots) && c.rights.done() && p.link.Delivered(p.handover.mark)
}

// done reports whether all peers have.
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
