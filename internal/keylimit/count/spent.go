package count

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A window is marked once a charge has left at most half of it. Every node then keeps a copy of the count, unless
// that ends soon (rule "spread-spent"). The mark is a level of at least half, and it stays until the shard expires.
// Otherwise later refunds would not reach those copies, which would then be too high.
//
// Token buckets are left out, because a copy of a bucket cannot follow a refund.

// KeptLevel is the level of a shard that must not be evicted, but is not the count of a key.
const KeptLevel = table.MaxLevel - 1

// SpreadFor is how long a marked count must still last for its copies to go to every node. It is a little over a
// minute, which leaves out the limits per minute.
const SpreadFor = 70 * time.Second

// LevelOf returns the table.Shard.Level of a key that has used so many units of its capacity. It is never KeptLevel.
func LevelOf(used, capacity int64) int64 {
	level := min(max(used, 0), capacity) * (table.MaxLevel + 1) / capacity
	if level == KeptLevel {
		return level - 1
	}
	return min(level, table.MaxLevel)
}

// IsHalfSpent reports whether a shard belongs to the count of a key that has used half of its limit.
func IsHalfSpent(l *table.Shard) bool { return !isRecord(l.ID) && isHalf(l.Level()) }

func isHalf(level int64) bool { return level >= table.HalfLevel && level != KeptLevel }

// MarksSpent reports whether the shard belongs to a marked count, or is the tombstone of such a shard, or a ban.
func (c Copy) MarksSpent() bool {
	if isRecord(c.ID) && c.Used != tombstone {
		//mutant:spread-spent/ban set false at 1
		return isBan(c.Used, c.Level) && c.TTL > 0
	}
	return isHalf(c.Level) && c.TTL > 0 && !isBucket(c.Tag)
}

// EndsBan reports whether the shard is the record of a ban that was ended early.
func (c Copy) EndsBan() bool {
	return isRecord(c.ID) && c.Used&closedBit != 0 && isBan(c.Used, c.Level)
}

func marksSpent(now int64, l *table.Shard) bool {
	return isHalf(l.Level()) && CopyOf(now, l).MarksSpent()
}

// IsSpent reports whether the shards of one ID are those of a marked count, or its tombstone.
func IsSpent(now int64, shards []table.Shard) bool {
	for i := range shards {
		if marksSpent(now, &shards[i]) {
			return true
		}
	}
	return false
}

// setLevel sets a shard's level, unless that would remove its mark.
func setLevel(now int64, l *table.Shard, level int64) {
	//mutant:spread-spent/refunds set true at 2
	if level > l.Level() || !marksSpent(now, l) {
		l.SetLevel(level)
	}
}

// UpdateSpent merges a shard of a marked count only if that adds no key to the table.
func (c *Counts) UpdateSpent(now int64, shard Copy) {
	if isRecord(shard.ID) && shard.Used == tombstone {
		c.removeReset(shard)
	} else if len(c.Find(shard.ID)) > 0 {
		c.Merge(now, shard, false)
	}
}

// KeepSpent removes all shards of a slot except those of marked counts.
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
