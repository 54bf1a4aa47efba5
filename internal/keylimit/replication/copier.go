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

// copier sees to it that the nodes in a slot's order have all its counts. Every node sends whole
// slots to each holder once, and from then on what it changes itself.
type copier struct {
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

// again has a slot sent whole once more, when the link has room.
func (h *handover) again(slot int) {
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

// pour sends lots from the cursor on until the link is full, and reports whether the slot is done.
func (c *cluster) pour(p *peer, kind wire.Kind, from *count.Counts, at *cursor) bool {
	for p.link.Room() {
		lots := from.Next(at.slot, max(at.id, table.First(at.slot)))
		for i := range lots {
			if lots[i].End() > c.now {
				lot := count.CopyOf(c.now, &lots[i])
				c.begin(kind).Copy(&lot)
				c.to(p)
			}
		}
		if len(lots) == 0 || lots[0].ID+1 == 0 {
			return true
		}
		at.id = lots[0].ID + 1
	}
	return false
}

func (c *Core) readCopy(now int64, kind wire.Kind) {
	var lot count.Copy
	switch c.reader.Copy(&lot); {
	case !c.reader.OK():
	case kind == wire.KindCopy:
		c.counts.Merge(now, lot, false)
	case kind == wire.KindRight:
		c.copier.rights.take(lot)
	case lot.Left > 0 && !c.rounds.counts.Merge(now, lot, false):
		c.council.missed(lot.Left)
	}
}

// newView forgets what was sent to nodes that no longer hold it, since they miss the changes.
func (c *copier) newView() {
	c.due = 0
	c.rights.newView()
	for _, p := range c.peers {
		if !p.live || p == c.self {
			continue
		}
		for slot := range c.slots {
			if !c.slots[slot].has(p) {
				p.handed.sent[slot/64] &^= 1 << (slot % 64)
			}
		}
		p.handed.cursor = cursor{}
	}
}

// send queues changes and whole slots, and reports whether more changes wait.
func (c *copier) send() (more bool) {
	if c.now >= c.due && !c.holdsBack() {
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
func (c *copier) copyNow(id uint64) {
	lots := c.counts.Find(id)
	for i := range lots {
		if l := &lots[i]; l.Is(table.Dirty) && l.End() > c.now {
			c.copy(count.CopyOf(c.now, l))
		}
	}
}

func (c *copier) copy(lot count.Copy) {
	o := c.slots[table.SlotOf(lot.ID)]
	if i := slices.Index(o[:], c.self); i >= 0 {
		o[i] = nil
	}
	for i, p := range o {
		if p != nil && p.congested() {
			p.handed.again(table.SlotOf(lot.ID))
			o[i] = nil
		}
	}
	//mutant:copy-changes set false
	if o != (order{}) {
		c.begin(wire.KindCopy).Copy(&lot)
		c.to(o[:]...)
	}
}

func (c *copier) handOver(p *peer) {
	h := &p.handed
	for at := &h.cursor; at.slot < len(c.slots); *at = (cursor{slot: at.slot + 1}) {
		word, bit := &h.sent[at.slot/64], uint64(1)<<(at.slot%64)
		if *word&bit != 0 || !c.slots[at.slot].has(p) {
			continue
		}
		//mutant:hand-over set false
		if c.counts.LenOf(at.slot) > 0 {
			if !c.pour(p, wire.KindCopy, c.counts, at) {
				return
			}
			h.mark = p.link.Mark()
		}
		*word |= bit
	}
}

// given reports whether a peer has received all slots that it holds, and the rights that are due to it.
func (c *copier) given(p *peer) bool {
	return p.live && p.handed.cursor.slot == len(c.slots) && c.rights.done() && p.link.Delivered(p.handed.mark)
}

// done reports whether all peers have.
func (c *copier) done() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.live && p != c.self && !c.given(p) })
}

func (c *copier) sweep(slot int) {
	if c.counts.LenOf(slot) == 0 {
		return
	}
	if o := &c.slots[slot]; o[0] != nil && !o.has(c.self) && c.now-c.changedAt > dropAfter && c.done() {
		c.counts.Drop(slot)
	} else {
		c.counts.Sweep(c.now, slot)
	}
}
