package count

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// BucketTag is the tag of the single counter shard that stores a token bucket. That shard expires
// when the bucket is full again. Expiry times are rounded up to a millisecond, so the shard's
// amount field stores the rounding difference, in nanoseconds.
const BucketTag = 0

// refundBit marks the tag of a refund shard, which counts the units that were refunded from another
// counter shard. The two tags differ only in this bit. Refunds cannot simply be subtracted, because
// copies of a shard merge to the higher amount, so an old copy would undo the subtraction.
const refundBit = 1

// IsRefund reports whether a shard holds refunded units. Ignoring such a shard is safe, because
// that can only overstate the key's usage.
func IsRefund(l *table.Shard) bool { return l.Tag&refundBit != 0 }

// RefundTag returns the tag of the shard that holds the refunds of the shard with the given tag.
func RefundTag(tag uint32) uint32 { return tag | refundBit }

// FullyRefunded reports whether all units of the shard l have been refunded. shards are all shards
// of its key.
func FullyRefunded(shards []table.Shard, l *table.Shard) bool {
	refund := withTag(shards, l.Tag|refundBit)
	return refund != nil && refund.Used() >= l.Used()
}

// Copy is a shard in the form in which it is sent to another node or saved to disk.
type Copy struct {
	ID         uint64
	Tag        uint32
	Used       int64
	TTL        time.Duration // time until expiry; 0 deletes the shard, as after the reset of a token bucket
	Level      int64
	Persistent bool
}

// CopyOf returns the Copy of an unexpired shard.
func CopyOf(now int64, l *table.Shard) Copy {
	c := Copy{l.ID, l.Tag, l.Used(), time.Duration(l.End() - now), l.Level(), l.Is(table.Persistent)}
	if isBucket(l.Tag) {
		c.Used, c.TTL = 0, max(1, time.Duration(fullAt(l)-now))
	}
	return c
}

// Counts is a table of counter shards that tracks which shards must be replicated.
type Counts struct {
	*table.Table
	// Replicate is called with every change to a hold, and with every reset. These are sent at once,
	// and Changes does not report them. It must not modify the Counts.
	Replicate func(Copy)

	random func() uint64
	dirty  []uint64                 // IDs that have a dirty shard
	marked [table.Slots / 64]uint64 // bitmap of the slots that may have markers; see side.go
	// horizon is the latest expiry time of any persistent shard that the table has held.
	horizon int64
	sealed  bool // Seal has been called
	// hasRecords is set once the table has had a record (see holds.go). Until then none is looked up.
	hasRecords bool
	duplicates []duplicate // see receipts.go
	evictions  []eviction  // by slot; nil until the first

	// OnLateRefund, if set, is called with each refund to a calendar window that has ended. It must
	// not use the counts.
	OnLateRefund func(id uint64, tag uint32, units int64)
	// OnMonthly, if set, is called with the expiry time of each new shard of a monthly rule. It must
	// not use the counts.
	OnMonthly func(end int64)
}

// New returns empty counts; see [table.New].
func New(capacity int, evicts bool, random func() uint64) *Counts {
	c := &Counts{Table: table.New(capacity, evicts), Replicate: func(Copy) {}, random: random}
	c.OnEvict = c.noteEviction
	return c
}

// Merge merges a copy from another node or from disk, and reports whether the table had space for
// it. Transmission delay makes a copy expire slightly later than the original, so an existing shard
// keeps its own expiry time unless extend is set.
func (c *Counts) Merge(now int64, from Copy, extend bool) bool {
	if from.TTL == 0 {
		c.removeReplicated(from.ID, from.Tag)
		return true
	}
	if isRecord(from.ID) {
		return c.mergeRecord(now, from) != nil
	}
	shards := c.Find(from.ID)
	l := withTag(shards, from.Tag)
	if l == nil {
		if c.wasReset(from) {
			return true
		}
		if shards, l = c.open(now, from.ID, from.Tag, shards); l == nil {
			if from.Persistent {
				c.reportNoSpace(now, from.ID, now+int64(from.TTL))
			}
			return false
		}
	}
	end := now + int64(from.TTL)
	switch {
	case isBucket(from.Tag):
		setFullAt(l, max(fullAt(l), end))
	case extend || l.End() <= now:
		l.SetEnd(max(l.End(), end))
	}
	if !isBucket(from.Tag) && from.Used > l.Used() {
		l.SetUsed(from.Used)
		l.Clear(table.Writable)
	}
	if from.Persistent {
		l.Set(table.Persistent)
		c.horizon = max(c.horizon, l.End())
	}
	if hasMarker(shards, from.Tag) {
		c.noteMarker(from.ID)
	}
	for i := range shards {
		shards[i].SetLevel(max(shards[i].Level(), from.Level))
	}
	return true
}

// removeReplicated removes a shard that a peer has deleted. It keeps the shard if it has local increments that
// have not been replicated yet, since the peer cannot have meant those.
func (c *Counts) removeReplicated(id uint64, tag uint32) {
	if l := withTag(c.Find(id), tag); l != nil && !l.Is(table.Dirty) {
		c.Remove(id, tag)
	}
}

// Changes calls visit with every shard that this node has changed since the last call, and marks it
// clean. It handles at most the given number of keys, and reports whether more remain.
func (c *Counts) Changes(now int64, keys int, visit func(Copy)) (more bool) {
	rest := max(0, len(c.dirty)-keys)
	for _, id := range c.dirty[rest:] {
		shards := c.Find(id)
		for i := range shards {
			if l := &shards[i]; l.Is(table.Dirty) && l.End() > now {
				visit(CopyOf(now, l))
			}
			shards[i].Clear(table.Dirty)
		}
	}
	c.dirty = c.dirty[:rest]
	return rest > 0
}

// Horizon returns the latest expiry time of any persistent shard, or 0 if there has been none.
func (c *Counts) Horizon() int64 { return c.horizon }

// Changed reports whether any shard is dirty.
func (c *Counts) Changed() bool { return len(c.dirty) > 0 }

// DirtyKeys returns the approximate number of keys with a dirty shard.
func (c *Counts) DirtyKeys() int { return len(c.dirty) }

// DirtyIDs returns the IDs of the keys with a dirty shard that keep selects. An ID may appear twice.
func (c *Counts) DirtyIDs(keep func(id uint64) bool) (ids []uint64) {
	for _, id := range c.dirty {
		if keep(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// open adds an empty shard to a key, reusing an expired one if possible. It returns all shards of
// the key and the new shard, which is nil if the table is full.
func (c *Counts) open(now int64, id uint64, tag uint32, shards []table.Shard) ([]table.Shard, *table.Shard) {
	for i := range shards {
		if shards[i].End() <= now {
			c.Discarding(now, &shards[i])
			shards[i] = table.Shard{ID: id, Tag: tag}
			return shards, &shards[i]
		}
	}
	more := c.Insert(now, id, tag)
	if more == nil {
		return shards, nil
	}
	return more, &more[len(more)-1]
}

// reportNoSpace reports a persistent shard with the given expiry time that did not fit.
func (c *Counts) reportNoSpace(now int64, id uint64, end int64) {
	l := table.Shard{ID: id}
	l.SetEnd(end)
	l.Set(table.Persistent)
	c.Discarding(now, &l)
}

func (c *Counts) newTag() uint32 { return max(2, uint32(c.random())&^refundBit) }

func (c *Counts) touch(l *table.Shard) {
	if !l.Is(table.Dirty) {
		c.dirty = append(c.dirty, l.ID)
		if l.Is(table.Persistent) {
			c.horizon = max(c.horizon, l.End())
		}
	}
	l.Set(table.Dirty | table.Writable)
}

func withTag(shards []table.Shard, tag uint32) *table.Shard {
	for i := range shards {
		if shards[i].Tag == tag {
			return &shards[i]
		}
	}
	return nil
}

func isBucket(tag uint32) bool { return tag == BucketTag || tag == bucketMarkerTag }

func fullAt(l *table.Shard) int64 { return l.End() - l.Used() }

func setFullAt(l *table.Shard, at int64) {
	l.SetEnd(at)
	l.SetUsed(l.End() - at)
}
