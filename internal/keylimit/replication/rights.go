package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// rightsKeys is the number of keys scanned in one Turn, so that requests never wait long for
	// the lock.
	rightsKeys = 4096
	// rightsAtExit is how long a stopping node continues to hand over its rights to increment
	// counter shards. If a right is lost, the next owner only creates one more shard, so the
	// handover must not delay the shutdown of a node with a very large table.
	rightsAtExit = int64(2 * time.Second)
)

// rights hands the write rights to counter shards over to the next owner of their slot (rule
// "pass-right"). Otherwise every new owner would add a shard, and a key with a monthly limit would
// grow with each deploy.
//
// A node releases a right before it sends it, and the link delivers it at most once, to one
// incarnation. So a right can be lost, but two nodes never hold the same right.
//
// An owner needs a right until its last request, and its successor needs one from its first
// request. A busy key therefore gains a second shard at its first handover. In later handovers, the
// spare right is sent while the owner still serves, and the other right follows afterwards. The key
// then gains a shard only if a request reaches a node that has no right at that moment, such as a
// previous owner.
//
// Between handovers, the slot's replica keeps the spare right. Otherwise the key would gain a shard
// whenever the replica stands in for a paused owner.
type rights struct {
	*cluster
	counts *count.Counts
	held   [table.Slots / 64]uint64 // bitmap of the slots in which this node may have rights to hand over
	at     cursor
}

func (r *rights) newView() {
	for i := range r.held {
		r.held[i] |= r.ownedSlots[i].Load()
	}
	r.at = cursor{}
}

// take accepts the right to increment a counter shard from a peer. If this node does not become the
// owner of the shard's slot after all, it passes the right on when slots are next reassigned.
func (r *rights) take(shard count.Copy) {
	slot := table.SlotOf(shard.ID)
	r.held[slot/64] |= 1 << (slot % 64)
	r.counts.TakeRight(r.now, shard)
}

// done reports whether this node has finished queueing its rights to increment counter shards for
// the nodes that will own those shards next.
func (r *rights) done() bool { return r.at.slot == len(r.slots) }

// recipient returns the node that gets this node's spare rights in a slot, or nil.
func (r *rights) recipient(slot int) *peer {
	if o := &r.slots[slot]; r.successors[slot] == r.self && o[0] == r.self && o[1] != nil && o[1].hello.State == wire.Serving {
		return o[1]
	}
	return r.successors[slot]
}

// send queues write rights for their next owners, and reports whether it has more work that is
// ready.
func (r *rights) send() (more bool) {
	if r.leaving && r.state() == wire.Guest && r.now-r.stateAt > rightsAtExit {
		r.at.slot = len(r.slots)
	}
	for keys := 0; !r.done(); r.at = (cursor{slot: r.at.slot + 1}) {
		slot := r.at.slot
		word := &r.held[slot/64]
		bit := uint64(1) << (slot % 64)
		to := r.recipient(slot)
		//mutant:pass-right set true at 1
		if *word&bit == 0 || to == nil || to == r.self || !to.live || to.silent {
			continue
		}
		// All handovers wait for this scan, and the replica of a slot that stays here can do without a right.
		if r.successors[slot] == r.self && to.congested() {
			continue
		}
		serves := r.slots[slot][0] == r.self
		replicates := r.slots[slot][1] == r.self && !r.leaving
		for shards := r.counts.Next(slot, max(r.at.id, table.First(slot))); shards != nil; shards = r.counts.After(shards[0].ID) {
			if keys++; keys > rightsKeys || !to.takesBulk() {
				r.at.id = shards[0].ID
				return keys > rightsKeys
			}
			count.GiveUpRights(r.now, shards, serves || replicates && count.HasSeveralShards(shards), func(shard count.Copy) {
				if refunds, ok := count.RefundsOf(r.now, shards, shard.Tag); ok { // the right covers them too
					r.begin(wire.KindCopy).Copy(&refunds)
				}
				r.begin(wire.KindRight).Copy(&shard)
				r.enqueueBulk(to)
				to.handover.mark = to.link.Mark()
			})
		}
		if !serves && !replicates {
			*word &^= bit
		}
	}
	return false
}
