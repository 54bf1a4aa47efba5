package count

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A quota is a fixed or sliding window that is long enough to be saved to disk. It is spent once a
// charge has left at most a sixteenth of it. Every node then keeps a copy of the count (rule
// "spread-spent"). The mark is the highest level, and it stays until the shard expires. Otherwise
// later refunds would not reach those copies, which would then be too high.
//
// Token buckets are left out, because a copy of a bucket cannot follow a refund.

// KeptLevel is the level of a shard that must not be evicted, but is not the count of a key.
const KeptLevel = table.MaxLevel - 1

// MarksSpent reports whether the shard belongs to a spent quota, or is the tombstone of such a shard.
func (c Copy) MarksSpent() bool {
	if isRecord(c.ID) && c.Used != tombstone { // another kind of record, such as a hold or a ban
		return false
	}
	return c.Level == table.MaxLevel && c.Persistent && c.TTL > 0 && !isBucket(c.Tag)
}

func marksSpent(now int64, l *table.Shard) bool {
	return l.Level() == table.MaxLevel && CopyOf(now, l).MarksSpent()
}

// IsSpent reports whether the shards of one ID are those of a spent quota, or its tombstone.
func IsSpent(now int64, shards []table.Shard) bool {
	for i := range shards {
		if marksSpent(now, &shards[i]) {
			return true
		}
	}
	return false
}

// setLevel sets a shard's level, unless that would remove the mark of a spent quota.
func setLevel(now int64, l *table.Shard, level int64) {
	//mutant:spread-spent/refunds set true
	if !marksSpent(now, l) {
		l.SetLevel(level)
	}
}

// UpdateSpent merges a shard of a spent quota only if that adds no key to the table.
func (c *Counts) UpdateSpent(now int64, shard Copy) {
	if isRecord(shard.ID) && shard.Used == tombstone {
		c.removeReset(shard)
	} else if len(c.Find(shard.ID)) > 0 {
		c.Merge(now, shard, false)
	}
}

// KeepSpent removes all shards of a slot except those of spent quotas.
func (c *Counts) KeepSpent(now int64, slot int) {
	var kept []table.Shard
	for shards := c.Next(slot, table.First(slot)); shards != nil; shards = c.After(shards[0].ID) {
		if IsSpent(now, shards) {
			kept = append(kept, shards...)
		}
	}
	kept = slices.DeleteFunc(kept, func(l table.Shard) bool { return l.End() <= now })
	if len(kept) == c.LenOf(slot) {
		return
	}
	c.Drop(slot) // unlike Remove, this frees the slot's memory
	for _, l := range kept {
		if shards := c.Insert(now, l.ID, l.Tag); shards != nil {
			shards[len(shards)-1] = l
		}
	}
}
