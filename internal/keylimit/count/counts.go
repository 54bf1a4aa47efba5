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
const backBit = 1

// IsBack reports whether a lot holds what was given back. To miss one frees nothing.
func IsBack(l *table.Lot) bool { return l.Tag&backBit != 0 }

// GivenBack reports whether all of a lot has been given back. lots are those of its key.
func GivenBack(lots []table.Lot, l *table.Lot) bool {
	back := withTag(lots, l.Tag|backBit)
	return back != nil && back.Used() >= l.Used()
}

// Copy is a lot on its way to another node or to disk.
type Copy struct {
	ID      uint64
	Tag     uint32
	Used    int64
	Left    time.Duration // until its end; 0, from a node of v0.3.0, says that it has added the lot to another
	Level   int64
	Lasting bool
}

// CopyOf returns the copy of a lot that has not ended.
func CopyOf(now int64, l *table.Lot) Copy {
	c := Copy{l.ID, l.Tag, l.Used(), time.Duration(l.End() - now), l.Level(), l.Is(table.Lasting)}
	if isBucket(l.Tag) {
		c.Used, c.Left = 0, max(1, time.Duration(fullAt(l)-now))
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
func New(most int, evicts bool, random func() uint64) *Counts {
	return &Counts{Table: table.New(most, evicts), random: random}
}

// Merge takes in a copy from elsewhere, and reports whether there was room. Each journey makes a
// copy's end a little later, so a known lot keeps its own unless extend is set.
func (c *Counts) Merge(now int64, from Copy, extend bool) bool {
	if from.Left == 0 {
		c.removeFolded(from.ID, from.Tag)
		return true
	}
	lots := c.Find(from.ID)
	l := withTag(lots, from.Tag)
	if l == nil {
		if lots, l = c.open(now, from.ID, from.Tag, lots); l == nil {
			return false
		}
	}
	switch end := now + int64(from.Left); {
	case isBucket(from.Tag):
		setFullAt(l, max(fullAt(l), end))
	case extend || l.End() <= now:
		l.SetEnd(max(l.End(), end))
	}
	if !isBucket(from.Tag) && from.Used > l.Used() {
		l.SetUsed(from.Used)
		l.Clear(table.Mine)
	}
	if from.Lasting {
		l.Set(table.Lasting)
		c.horizon = max(c.horizon, l.End())
	}
	if hasMarker(lots, from.Tag) {
		c.noteMarker(from.ID)
	}
	for i := range lots {
		lots[i].SetLevel(max(lots[i].Level(), from.Level))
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
		lots := c.Find(id)
		for i := range lots {
			if l := &lots[i]; l.Is(table.Dirty) && l.End() > now {
				visit(CopyOf(now, l))
			}
			lots[i].Clear(table.Dirty)
		}
	}
	c.dirty = c.dirty[:rest]
	return rest > 0
}

// Horizon returns until when the counts that are worth saving matter, or 0 if there were none.
func (c *Counts) Horizon() int64 { return c.horizon }

// Changed reports whether Changes has something to visit.
func (c *Counts) Changed() bool { return len(c.dirty) > 0 }

// Waiting returns about how many keys that is.
func (c *Counts) Waiting() int { return len(c.dirty) }

// open returns an empty lot for a key, and all its lots. It reuses one that has ended.
func (c *Counts) open(now int64, id uint64, tag uint32, lots []table.Lot) ([]table.Lot, *table.Lot) {
	for i := range lots {
		if lots[i].End() <= now {
			lots[i] = table.Lot{ID: id, Tag: tag}
			return lots, &lots[i]
		}
	}
	more := c.Insert(now, id, tag)
	if more == nil {
		return lots, nil
	}
	return more, &more[len(more)-1]
}

func (c *Counts) newTag() uint32 {
	tag := max(2, uint32(c.random())&^backBit)
	if c.series != 0 {
		tag = tag&^seriesBits | c.series
	}
	return tag
}

func (c *Counts) touch(l *table.Lot) {
	if !l.Is(table.Dirty) {
		c.dirty = append(c.dirty, l.ID)
		if l.Is(table.Lasting) {
			c.horizon = max(c.horizon, l.End())
		}
	}
	l.Set(table.Dirty | table.Mine)
}

func withTag(lots []table.Lot, tag uint32) *table.Lot {
	for i := range lots {
		if lots[i].Tag == tag {
			return &lots[i]
		}
	}
	return nil
}

func isBucket(tag uint32) bool { return tag == bucketTag || tag == bucketMarkerTag }

func fullAt(l *table.Lot) int64 { return l.End() - l.Used() }

func setFullAt(l *table.Lot, at int64) {
	l.SetEnd(at)
	l.SetUsed(l.End() - at)
}
