package count

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A bucket has one lot, with this tag. The lot ends when the bucket is full again, and its amount
// is the nanoseconds by which that end was rounded up.
const bucketTag = 0

// A lot whose tag has this bit holds what was given back from the lot without it. A lot never
// shrinks, or an old copy would undo that.
const refundBit = 1

// IsRefund reports whether a lot holds what was given back. To miss one frees nothing.
func IsRefund(l *table.Shard) bool { return l.Tag&refundBit != 0 }

// FullyRefunded reports whether all of a lot has been given back. lots are those of its key.
func FullyRefunded(shards []table.Shard, l *table.Shard) bool {
	refund := withTag(shards, l.Tag|refundBit)
	return refund != nil && refund.Used() >= l.Used()
}

// Copy is a lot on its way to another node or to disk.
type Copy struct {
	ID         uint64
	Tag        uint32
	Used       int64
	TTL        time.Duration // until its end; 0, from a node of v0.3.0, says that it has added the lot to another
	Level      int64
	Persistent bool
}

// CopyOf returns the copy of a lot that has not ended.
func CopyOf(now int64, l *table.Shard) Copy {
	c := Copy{l.ID, l.Tag, l.Used(), time.Duration(l.End() - now), l.Level(), l.Is(table.Persistent)}
	if isBucket(l.Tag) {
		c.Used, c.TTL = 0, max(1, time.Duration(fullAt(l)-now))
	}
	return c
}

// Counts is a table of lots, and what has changed in it.
type Counts struct {
	*table.Table
	random func() uint64
	dirty  []uint64                 // IDs with a dirty lot
	marked [table.Slots / 64]uint64 // the slots that may have markers of a minority
	// horizon is the latest end of a lasting shard that the table has had.
	horizon int64
	// series is 0, or the bits that mark the tags of the strict shards that this node may increment.
	series uint32
}

// New returns empty counts; see [table.New].
func New(capacity int, evicts bool, random func() uint64) *Counts {
	return &Counts{Table: table.New(capacity, evicts), random: random}
}

// Merge takes in a copy from elsewhere, and reports whether there was room. Each journey makes a
// copy's end a little later, so a known lot keeps its own unless extend is set.
func (c *Counts) Merge(now int64, from Copy, extend bool) bool {
	if from.TTL == 0 {
		c.removeFolded(from.ID, from.Tag)
		return true
	}
	shards := c.Find(from.ID)
	l := withTag(shards, from.Tag)
	if l == nil {
		if shards, l = c.open(now, from.ID, from.Tag, shards); l == nil {
			return false
		}
	}
	switch end := now + int64(from.TTL); {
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

// removeFolded removes a lot that a node of v0.3.0 has added to another. It keeps one with increments that
// have not been sent yet, since that node cannot have added those.
func (c *Counts) removeFolded(id uint64, tag uint32) {
	if l := withTag(c.Find(id), tag); l != nil && !l.Is(table.Dirty) {
		c.Remove(id, tag)
	}
}

// Changes calls visit with every lot that this node has changed since the last call, at most for
// that many keys, and reports whether any are left.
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

// Horizon returns until when the counts that are worth saving matter, or 0 if there were none.
func (c *Counts) Horizon() int64 { return c.horizon }

// Changed reports whether Changes has something to visit.
func (c *Counts) Changed() bool { return len(c.dirty) > 0 }

// DirtyKeys returns about how many keys that is.
func (c *Counts) DirtyKeys() int { return len(c.dirty) }

// open returns an empty lot for a key, and all its lots. It reuses one that has ended.
func (c *Counts) open(now int64, id uint64, tag uint32, shards []table.Shard) ([]table.Shard, *table.Shard) {
	for i := range shards {
		if shards[i].End() <= now {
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

func (c *Counts) newTag() uint32 {
	tag := max(2, uint32(c.random())&^refundBit)
	if c.series != 0 {
		tag = tag&^seriesBits | c.series
	}
	return tag
}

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

func isBucket(tag uint32) bool { return tag == bucketTag || tag == bucketMarkerTag }

func fullAt(l *table.Shard) int64 { return l.End() - l.Used() }

func setFullAt(l *table.Shard, at int64) {
	l.SetEnd(at)
	l.SetUsed(l.End() - at)
}
