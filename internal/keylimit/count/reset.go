package count

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A reset deletes a count's shards. A copy from a peer or an old disk would bring them back, so each
// leaves a tombstone: a record (see holds.go) that lasts as long as the shard would have, and deletes
// the shard wherever the two meet (rule "reset-stays"). Each tombstone has an ID of its own, so a key
// that is reset at every login does not become slower to count. A full table evicts tombstones first,
// except those of spent quotas.
const tombstone = 0

// flipTombstoneID converts between the ID of a count and the ID of the tombstone for its shard with
// the given tag. Both are in the same slot.
func flipTombstoneID(id uint64, tag uint32) uint64 {
	return id ^ (uint64(tag)*0x9e3779b97f4a7c15/table.Slots | 1)
}

// Reset deletes a count, so that the key's next request opens a new window.
func (c *Counts) Reset(now int64, id uint64) {
	var level int64
	if IsSpent(now, c.Find(id)) { // every node has a copy, and must get the tombstones too
		//mutant:spread-spent/reset drop
		level = table.MaxLevel
	}
	for _, l := range slices.Clone(c.Find(id)) {
		c.Remove(id, l.Tag)
		switch shard, at := CopyOf(now, &l), flipTombstoneID(id, l.Tag); {
		case l.End() <= now:
		case isBucket(l.Tag):
			// A token bucket always has the same tag, so a tombstone would delete its later usage
			// too. A copy without a TTL deletes the replica's shard once.
			c.Replicate(Copy{ID: id, Tag: l.Tag})
			c.recordLowering(now, l)
		case !IsRefund(&l) && at != 0:
			c.writeRecord(now, Copy{ID: at, Tag: l.Tag, Used: tombstone, TTL: shard.TTL, Level: level, Persistent: shard.Persistent})
		}
	}
}

// removeReset deletes the shard that a tombstone names, with its refunds and its marker.
func (c *Counts) removeReset(record Copy) {
	for _, tag := range [...]uint32{record.Tag, record.Tag | refundBit, record.Tag ^ markerFlip} {
		//mutant:reset-stays/delete drop
		c.Remove(flipTombstoneID(record.ID, record.Tag), tag)
	}
}

// wasReset reports whether there is a tombstone for a shard.
func (c *Counts) wasReset(shard Copy) bool {
	tag := shard.Tag &^ refundBit
	//mutant:reset-stays set false at 1
	return c.hasRecords && !isBucket(tag) && withTag(c.Find(flipTombstoneID(shard.ID, tag)), tag) != nil
}
