package replication

import (
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// listKeys is the number of keys that one Turn scans for lists, so that requests never wait long for the lock.
const listKeys = 4096

// lister sends the closures that need no confirmation. A member that has just become live gets the list of all closed
// keys of this node's slots, and only then its reserves (rule "list-before-reserves"). The list includes the counts
// that have passed half, because a count from a disk or from another node comes without its closure.
type lister struct {
	*cluster
	counts *count.Counts
	// unsent has the latest closures. They leave together with the regular copies, which saves a packet for each.
	unsent []uint64
	due    int64
}

// closureList tracks the list for one peer.
type closureList struct {
	cursor   cursor
	inCounts bool // the cursor has passed the slot's closures, and is in its counts
	mark     uint64
}

func (li *lister) getsClosures(p *peer) bool {
	return p != li.self && p.live && p.member && p.hasProtocol
}

// hasList reports whether a peer has acknowledged the whole list.
func (li *lister) hasList(p *peer) bool {
	return p.list.cursor.slot == len(li.slots) && p.link.Delivered(p.list.mark)
}

// send queues closures, and reports whether more work is ready.
func (li *lister) send() (more bool) {
	if len(li.unsent) > 0 && li.now >= li.due {
		li.due = li.now + copyEvery
		for _, p := range li.roll {
			li.sendLatest(p)
		}
		li.unsent = li.unsent[:0]
	}
	if li.state() == wire.Joining { // it lacks the counts of its slots
		return false
	}
	budget := listKeys
	for _, p := range li.roll {
		if p.list.cursor.slot < len(li.slots) && li.getsClosures(p) {
			budget = li.continueList(p, budget)
		}
	}
	return budget <= 0
}

// sendLatest uses only spare capacity, so that a flood of invented keys displaces no other messages.
func (li *lister) sendLatest(p *peer) {
	if !li.getsClosures(p) {
		return
	}
	for _, id := range li.unsent {
		if !p.takesOptional() {
			p.missedClosures = true
			return
		}
		if l := li.closureOf(id); l != nil {
			li.noticeOf(l).Code(li.begin(wire.KindClosure))
			li.enqueueBulk(p)
		}
	}
}

// relist repeats the lists for the peers that have missed closures.
func (li *lister) relist() {
	for _, p := range li.roll {
		if p.missedClosures && li.hasList(p) {
			p.missedClosures, p.list = false, closureList{}
		}
	}
}

// continueList returns what is left of the budget, which counts keys.
func (li *lister) continueList(p *peer, budget int) int {
	for list := &p.list; list.cursor.slot < len(li.slots) && budget > 0 && p.takesBulk(); {
		at := &list.cursor
		from := li.closures.keys
		if list.inCounts {
			from = li.counts.Table
		}
		shards := from.Next(at.slot, max(at.id, table.First(at.slot)))
		if len(shards) > 0 {
			budget--
			li.listKey(p, shards)
			at.id = shards[0].ID + 1
		}
		switch {
		case len(shards) > 0 && at.id != 0:
		case !list.inCounts && li.slots[at.slot].has(li.self):
			list.inCounts, at.id = true, 0
		default:
			list.inCounts, *at = false, cursor{slot: at.slot + 1}
		}
	}
	return budget
}

func (li *lister) listKey(p *peer, shards []table.Shard) {
	last := &shards[0]
	for i := range shards {
		if shards[i].End() > last.End() {
			last = &shards[i]
		}
	}
	listed := count.IsHalfSpent(last)
	if !p.list.inCounts { // this node relies on the closures that it has had confirmed, should it own their slot again
		listed = li.placementOf(last.ID).has(li.self) || confirmedUntil(last) > li.now
	}
	//mutant:list-before-reserves set false at 1
	if listed && last.End() > li.now {
		li.noticeOf(last).Code(li.begin(wire.KindClosure))
		li.enqueueBulk(p)
		p.list.mark = p.link.Mark()
	}
}
