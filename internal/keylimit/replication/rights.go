package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// rightsKeys is how many keys one turn looks at, so that requests never wait long for the lock.
	rightsKeys = 4096
	// rightsAtExit is how long a node that has left goes on passing rights. A right that stays behind
	// costs only memory, so it must not delay the stop of a node with a very large table.
	rightsAtExit = int64(2 * time.Second)
)

// rights passes the rights to increment counter shards to the next owner of their slot (rule
// "pass-right"). Otherwise every new owner would add a shard, and a monthly key would grow with each deploy.
//
// A node gives up a right before it sends it, and the link delivers it at most once, to one incarnation.
// So a right can be lost, but no two nodes have it.
//
// An owner needs a right until its last request, and its successor needs one from its first. A busy
// key therefore gains a second shard at its first handover. From then on, the spare right goes ahead
// while the owner still serves, and the other one follows. The key then gains a shard only if a request
// reaches a node that has no right at that moment, such as a former owner.
type rights struct {
	*cluster
	counts *count.Counts
	held   [table.Slots / 64]uint64 // the slots in which this node may have rights to pass on
	at     cursor
}

func (r *rights) newView() {
	for i := range r.held {
		r.held[i] |= r.ownedSlots[i].Load()
	}
	r.at = cursor{}
}

// take takes in a right. If this node is not to own the slot after all, it passes the right on in the next view.
func (r *rights) take(shard count.Copy) {
	slot := table.SlotOf(shard.ID)
	r.held[slot/64] |= 1 << (slot % 64)
	r.counts.TakeRight(r.now, shard)
}

// done reports whether all rights that are due in this view have been queued.
func (r *rights) done() bool { return r.at.slot == len(r.slots) }

// send queues rights, and reports whether it could go on at once.
func (r *rights) send() (more bool) {
	if r.leaving && r.state() == wire.Guest && r.now-r.stateAt > rightsAtExit {
		r.at.slot = len(r.slots)
	}
	for keys := 0; !r.done(); r.at = (cursor{slot: r.at.slot + 1}) {
		slot := r.at.slot
		word, bit, to := &r.held[slot/64], uint64(1)<<(slot%64), r.successors[slot]
		//mutant:pass-right set true at 1
		if *word&bit == 0 || to == nil || to == r.self || !to.live || to.silent || to.features&wire.TakesRights == 0 {
			continue
		}
		serves := r.slots[slot][0] == r.self
		for shards := r.counts.Next(slot, max(r.at.id, table.First(slot))); shards != nil; shards = r.counts.After(shards[0].ID) {
			if keys++; keys > rightsKeys || !to.link.HasBulkCapacity() {
				r.at.id = shards[0].ID
				return keys > rightsKeys
			}
			count.GiveUpRights(r.now, shards, serves, func(shard count.Copy) {
				r.begin(wire.KindRight).Copy(&shard)
				r.enqueue(to)
				to.handover.mark = to.link.Mark()
			})
		}
		if !serves {
			*word &^= bit
		}
	}
	return false
}
