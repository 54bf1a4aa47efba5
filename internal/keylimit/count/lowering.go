package count

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A token bucket is a single shard, whose copies merge to the emptier one. A reset or a refund lowers
// that shard, so a snapshot's copy would undo it. A bucket that snapshots contain therefore gets one
// record (see holds.go) when it is first lowered. The record's version counts the lowerings, and it
// expires when the emptiest state before any of them would have been full again.
//
// A snapshot has the bucket and its record as of the same moment. Its bucket is outdated if both of
// these hold:
//
//   - The table's record has a higher version, so the bucket was lowered later.
//   - The table's record lasts as long as the snapshot's bucket, so the table has had all of that
//     usage. That is not so in a new cluster that has refunded a request before the restore.
//
// The record has the form of a hold on a count that nobody reads.
const (
	loweringTag = 2
	// loweringSlack allows for the difference between the clocks that saved and that restore.
	loweringSlack = time.Minute
)

func loweringID(bucket uint64) uint64 { return flipTombstoneID(bucket, loweringTag) }

func (c *Counts) lowering(now int64, bucket uint64) *table.Shard {
	if !c.hasRecords {
		return nil
	}
	if l := withTag(c.Find(loweringID(bucket)), loweringTag); l != nil && l.End() > now {
		return l
	}
	return nil
}

// recordLowering records a reset or a refund. before is the bucket's shard as it was.
func (c *Counts) recordLowering(now int64, before table.Shard) {
	record := Copy{ID: loweringID(before.ID), Tag: loweringTag, Used: 1, TTL: time.Duration(fullAt(&before) - now), Persistent: true}
	if before.Tag != BucketTag || !before.Is(table.Persistent) || record.TTL <= 0 || record.ID == 0 {
		return
	}
	if l := withTag(c.Find(record.ID), loweringTag); l != nil {
		record.Used, record.TTL = min(l.Used()+1, table.MaxUsed), max(record.TTL, time.Duration(l.End()-now))
	}
	c.writeRecord(now, record)
}

// Lowerings holds the versions of a snapshot's records of lowered buckets, by the record's ID.
type Lowerings map[uint64]int64

// Add adds a shard of the snapshot, if it is such a record.
func (w Lowerings) Add(shard Copy) {
	if isRecord(shard.ID) && shard.Tag == loweringTag && shard.TTL > 0 {
		w[shard.ID] = shard.Used
	}
}

// LoweredSince reports whether a shard from a snapshot is a token bucket that has been reset or
// refunded since the snapshot, which has the given records.
func (c *Counts) LoweredSince(now int64, shard Copy, known Lowerings) bool {
	if isRecord(shard.ID) || shard.Tag != BucketTag {
		return false
	}
	l := c.lowering(now, shard.ID)
	return l != nil && l.Used() > known[l.ID] && now+int64(shard.TTL-loweringSlack) <= l.End()
}
