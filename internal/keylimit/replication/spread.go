package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A partition can leave a key's owner and replica on one side. The other side would then know too little of
// the key (see sides.go). So a long window that has passed half is copied to every node (rule "spread-spent"; see
// count/spent.go). The copies are the same shards, so they never add to a count or to an invoice.
//
// These copies use only spare resources. They are sent while a link has spare capacity, and
// stored while the table has room. A flood of made-up keys that spend their quotas therefore
// displaces no other counts and no other messages.

// hasRoomForSpent reports whether the table may hold the marked counts of other nodes' slots. The
// bound is below the 80 % at which operators are advised to enlarge the table.
func (r *replicator) hasRoomForSpent() bool {
	//mutant:spread-spent/bounded set true
	return r.counts.Len() < r.MaxShards/4*3
}

// copyChange replicates a shard that this node has changed.
func (r *replicator) copyChange(shard count.Copy) {
	r.copy(shard)
	isWorthCopies := shard.TTL > count.SpreadFor || shard.EndsBan()
	//mutant:spread-spent set false
	if isWorthCopies && r.placementOf(shard.ID).has(r.self) {
		r.spread(r.counts.Find(shard.ID))
	}
}

// spread sends the shards of a key to the nodes that do not store its slot, if it has passed half.
func (r *replicator) spread(shards []table.Shard) {
	if !count.IsSpent(r.now, shards) {
		return
	}
	for _, p := range r.peers {
		switch {
		case !r.getsSpent(p, table.SlotOf(shards[0].ID)):
		case p.takesOptional():
			r.sendSpent(p, shards)
		default:
			r.spreadAgain(p)
		}
	}
}

func (r *replicator) lastsLong(l table.Shard) bool { return l.End()-r.now > int64(count.SpreadFor) }

func (r *replicator) sendSpent(to *peer, shards []table.Shard) {
	for i := range shards {
		if l := &shards[i]; l.End() > r.now {
			shard := count.CopyOf(r.now, l)
			r.begin(wire.KindSpentCopy).Copy(&shard)
			r.enqueueBulk(to)
		}
	}
}

// spreadAgain makes the next sweep of the whole table send its marked counts to a peer that may have
// missed some.
func (r *replicator) spreadAgain(p *peer) {
	//mutant:spread-spent/again drop
	p.spreadUntil = r.swept + table.Slots
}

// spreadSlot sends the marked counts of a slot that this node owns to the peers that may lack some.
func (r *replicator) spreadSlot(slot int) {
	for _, p := range r.peers {
		if r.swept > p.spreadUntil || !r.getsSpent(p, slot) {
			continue
		}
		if !p.takesOptional() {
			r.spreadAgain(p)
			continue
		}
		for shards := r.counts.Next(slot, table.First(slot)); shards != nil; shards = r.counts.After(shards[0].ID) {
			if count.IsSpent(r.now, shards) && slices.ContainsFunc(shards, r.lastsLong) {
				r.sendSpent(p, shards)
			}
		}
	}
}

// getsSpent reports whether a peer is sent only the marked counts of a slot.
func (r *replicator) getsSpent(p *peer, slot int) bool {
	return p != r.self && p.live && p.member && !r.slots[slot].has(p)
}

func (r *replicator) takeSpent(shard count.Copy) {
	if r.hasRoomForSpent() {
		r.counts.Merge(r.now, shard, false)
	} else {
		r.counts.UpdateSpent(r.now, shard)
	}
}
