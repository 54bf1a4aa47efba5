package keyed

import (
	"math/bits"
	"sync/atomic"
	"unsafe"

	"github.com/subak-io/subak/internal/base/paged"
	"github.com/subak-io/subak/internal/base/prefetch"
)

// Tags is a bounded table of one counter, a tag, for each key. It is set-associative like
// [Table] but takes only 28 bytes for a key. It stores 31 bits of each key, so two keys of
// one set share a tag about once in 2^28 lookups of new keys.
type Tags struct {
	sets    uint64
	pages   paged.Array[[pageTagSets][ways]Tag]
	evicted atomic.Int64
}

const pageTagSets = paged.Bytes / ways / uint64(unsafe.Sizeof(Tag{}))

// Tag is one slot of Tags. If the slot is reassigned to another key while a caller is paused, that
// caller's one pending update goes to the new key's Value.
type Tag struct {
	id    atomic.Uint64 // fingerprint<<32 | note; 0 if the slot is free
	Value atomic.Uint64
}

// NewTags returns a table sized for the given number of keys. It has seven slots for every four
// keys.
func NewTags(keys int) *Tags {
	t := &Tags{sets: uint64(max(1, (keys*7/4+ways-1)/ways))}
	t.pages.Init(int((t.sets+pageTagSets-1)/pageTagSets), nil)
	return t
}

// Evicted returns the number of keys that were evicted to make space for new keys.
func (t *Tags) Evicted() int64 { return t.evicted.Load() }

func (t *Tags) locate(key uint64) (set, first, fingerprint uint64) {
	key *= 0x9e3779b97f4a7c15 // spreads keys that are small numbers
	hi, lo := bits.Mul64(key, t.sets)
	return hi, lo >> (64 - 3), uint64(uint32(key) | 1<<31)
}

// Fetch prefetches the first slot that Find will read.
func (t *Tags) Fetch(key uint64) {
	set, first, _ := t.locate(key)
	if page := t.pages.Peek(set / pageTagSets); page != nil {
		prefetch.Line(unsafe.Pointer(&page[set%pageTagSets][first]))
	}
}

// Find returns the slot of a key, or nil.
func (t *Tags) Find(key uint64) *Tag {
	set, first, fingerprint := t.locate(key)
	page := t.pages.Peek(set / pageTagSets)
	if page == nil {
		return nil
	}
	for i := range uint64(ways) {
		if slot := &page[set%pageTagSets][(first+i)%ways]; slot.id.Load()>>32 == fingerprint {
			return slot
		}
	}
	return nil
}

// Insert returns the slot of a key. A new key starts with the given value and note 0. In a full set
// it evicts the key for which worth returns the lowest value.
func (t *Tags) Insert(key, value uint64, worth func(*Tag) int64) *Tag {
	at, first, fingerprint := t.locate(key)
	set := &t.pages.At(at / pageTagSets)[at%pageTagSets]
	for {
		var victim *Tag
		var was uint64
		var minimum int64
		for i := range uint64(ways) {
			slot := &set[(first+i)%ways]
			id := slot.id.Load()
			if id>>32 == fingerprint {
				return slot
			}
			if id == 0 { // an empty slot ends the search: slots are never freed, so the key cannot be in a later slot
				victim, was = slot, 0
				break
			}
			if w := worth(slot); victim == nil || w < minimum {
				victim = slot
				was = id
				minimum = w
			}
		}
		if victim.id.CompareAndSwap(was, fingerprint<<32) {
			victim.Value.Store(value)
			if was != 0 {
				t.evicted.Add(1)
			}
			return victim
		}
	}
}

// Note returns the 32 bits of caller-defined data that are stored beside the tag.
func (s *Tag) Note() uint32 { return uint32(s.id.Load()) }

// SetNote replaces the note of a key's slot, unless the slot was reassigned to another key.
func (t *Tags) SetNote(s *Tag, key uint64, note uint32) {
	_, _, fingerprint := t.locate(key)
	if id := s.id.Load(); id>>32 == fingerprint && uint32(id) != note {
		s.id.CompareAndSwap(id, fingerprint<<32|uint64(note))
	}
}
