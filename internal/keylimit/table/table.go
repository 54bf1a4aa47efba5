// Package table stores the counter shards of millions of keys in memory, in about 30 bytes each.
//
// The top bits of an ID select one of [Slots] small arrays, so no operation touches more than a
// tiny part of the table. Each array is an open-addressing hash table that is also sorted by ID.
// The shards of a key are therefore adjacent, and an ID is a cursor that stays valid while the
// array grows. shard.go has the packed entry, and blocks.go allocates the arrays of large tables.
// Package count interprets the shards.
//
// IDs must be uniformly distributed hashes. A Table is not safe for concurrent use, and a call that
// adds or removes a shard invalidates the slices and pointers from earlier calls.
package table

import (
	"math/bits"
	"sync/atomic"
	"unsafe"
)

const (
	slotBits = 12
	// Slots is the number of partitions of the key space, both within a table and for assigning
	// keys to nodes.
	Slots = 1 << slotBits

	shardBytes = int(unsafe.Sizeof(Shard{}))
	// When an array's load factor reaches fullLoad, it is rebuilt to freshLoad. Both are
	// percentages.
	fullLoad, freshLoad = 91, 82
	// tail is the number of overflow entries after the last hash position.
	tail = 8
	// sampled is the number of shards that a full table examines to choose one for eviction.
	sampled = 16
	// HalfLevel is the [Shard.Level] of a key that has used half of its limit. A shard at or
	// above this level is never evicted.
	HalfLevel = (MaxLevel + 1) / 2
)

// SlotOf returns the slot of an ID.
func SlotOf(id uint64) int { return int(id >> (64 - slotBits)) }

// First returns the lowest ID of a slot.
func First(slot int) uint64 { return uint64(slot) << (64 - slotBits) }

// Table is a bounded set of counter shards.
type Table struct {
	slots        [Slots]array
	lens         [Slots]int32
	len          int
	capacity     int
	evicts       bool
	evictionSlot int // the slot in which the last search for an eviction victim ended
	evicted      int64
	blocks       blocks

	// OnDiscard, if set, is called with each persistent shard that is freed because it has expired
	// or because the table is full. It must not use the table.
	OnDiscard func(now int64, l Shard)
	// OnEvict, if set, is called with each shard that is evicted before it expires. It must not use the table.
	OnEvict func(now int64, l *Shard)
}

// array is the header of one slot's array. It is read for every request, so it is kept small enough
// for all headers to stay in the CPU cache. The fields are atomic for PrefetchAddress.
type array struct {
	first     atomic.Pointer[Shard]
	positions atomic.Int32 // the number of hash positions, which excludes the overflow tail
	size      int32
}

// shards returns the array's entries. An ID of 0 marks an empty entry.
func (a *array) shards() []Shard { return unsafe.Slice(a.first.Load(), a.size) }

func (a *array) set(shards []Shard) {
	a.first.Store(unsafe.SliceData(shards))
	a.size = int32(len(shards))
}

// New returns a table for at most capacity shards. If evicts is set, a full table evicts a shard
// with little usage to insert a new one. Otherwise it reuses only expired shards.
func New(capacity int, evicts bool) *Table {
	return &Table{capacity: capacity, evicts: evicts, blocks: blocks{size: blockShards, from: blocksFrom}}
}

// SetCapacity changes the maximum number of shards. A table that is above the new maximum stops
// growing.
func (t *Table) SetCapacity(capacity int) { t.capacity = capacity }

// Len returns the number of shards, including expired ones that have not been swept yet.
func (t *Table) Len() int { return t.len }

// Full reports whether an insertion needs an eviction.
func (t *Table) Full() bool { return t.len >= t.capacity }

// LenOf is Len for one slot.
func (t *Table) LenOf(slot int) int { return int(t.lens[slot]) }

// Evicted returns the number of shards that were evicted before they expired.
func (t *Table) Evicted() int64 { return t.evicted }

// Bytes returns the memory of the arrays, and of the holes between them.
func (t *Table) Bytes() (n int) {
	for i := range t.slots {
		n += int(t.slots[i].size)
	}
	return (n - t.blocks.live + len(t.blocks.all)*t.blocks.size) * shardBytes
}

// PrefetchAddress returns the address at which Find will start to search. Unlike the other methods,
// it may be called concurrently.
func (t *Table) PrefetchAddress(id uint64) (base unsafe.Pointer, offset int) {
	a := &t.slots[SlotOf(id)]
	return unsafe.Pointer(a.first.Load()), a.position(id) * shardBytes
}

// Find returns the shards of an ID. The caller may modify them, except for their ID.
func (t *Table) Find(id uint64) []Shard {
	a := &t.slots[SlotOf(id)]
	shards := a.shards()
	return run(shards, search(shards, a.position(id), id), id)
}

// Next returns the shards of the slot's lowest ID that is at least from, or nil.
func (t *Table) Next(slot int, from uint64) []Shard {
	a := &t.slots[slot]
	if SlotOf(from) != slot {
		return nil
	}
	shards := a.shards()
	for i := search(shards, a.position(from), from); i < len(shards); i++ {
		if id := shards[i].ID; id != 0 {
			return run(shards, i, id)
		}
	}
	return nil
}

// After returns the shards of the next higher ID in the same slot, or nil.
func (t *Table) After(id uint64) []Shard {
	if id+1 == 0 {
		return nil
	}
	return t.Next(SlotOf(id), id+1)
}

// Insert adds an empty shard after the ID's existing shards, and returns all of them. It returns
// nil if the table is full.
func (t *Table) Insert(now int64, id uint64, tag uint32) []Shard {
	if t.Full() && !t.evictOne(now, id) {
		return nil
	}
	slot := SlotOf(id)
	a := &t.slots[slot]
	if (t.lens[slot]+1)*100 > a.positions.Load()*fullLoad {
		t.rebuild(slot, now)
	}
	shards := a.shards()
	first := search(shards, a.position(id), id)
	at := first + len(run(shards, first, id))
	gap := at
	for gap < len(shards) && shards[gap].ID != 0 {
		gap++
	}
	if gap == len(shards) {
		t.move(slot, tail)
		t.compact()
		shards = a.shards()
	}
	copy(shards[at+1:gap+1], shards[at:gap])
	shards[at] = Shard{ID: id, Tag: tag}
	t.lens[slot]++
	t.len++
	return shards[first : at+1]
}

// Remove deletes a shard if it exists.
func (t *Table) Remove(id uint64, tag uint32) {
	a := &t.slots[SlotOf(id)]
	shards := a.shards()
	for i := search(shards, a.position(id), id); i < len(shards) && shards[i].ID == id; i++ {
		if shards[i].Tag == tag {
			t.removeAt(SlotOf(id), i)
			return
		}
	}
}

// Sweep frees the expired shards of a slot, if they are more than a sixteenth of its shards.
func (t *Table) Sweep(now int64, slot int) {
	if t.lens[slot] == 0 {
		return
	}
	if ended := t.lens[slot] - t.slots[slot].live(now); ended > t.lens[slot]/16 {
		t.rebuild(slot, now)
	}
}

// Discarding reports to OnDiscard a shard that is about to be overwritten, or that did not fit.
func (t *Table) Discarding(now int64, l *Shard) {
	if t.OnDiscard != nil && l.Is(Persistent) {
		t.OnDiscard(now, *l)
	}
}

// Drop empties a slot.
func (t *Table) Drop(slot int) {
	a := &t.slots[slot]
	t.len, t.lens[slot] = t.len-t.LenOf(slot), 0
	t.release(slot)
	a.set(nil)
	a.positions.Store(0)
	t.compact()
}

func (a *array) position(id uint64) int { return position(id, a.positions.Load()) }

func position(id uint64, positions int32) int {
	hi, _ := bits.Mul64(id<<slotBits, uint64(positions))
	return int(hi)
}

// search returns the index at which an ID is, or would be inserted. i is the ID's hash position.
func search(shards []Shard, i int, id uint64) int {
	for i < len(shards) && shards[i].ID-1 < id-1 && id != 0 { // an empty entry's ID wraps around to the maximum, and ends the loop
		i++
	}
	return i
}

func run(shards []Shard, first int, id uint64) []Shard {
	end := first
	for end < len(shards) && shards[end].ID == id {
		end++
	}
	return shards[first:end]
}

func (a *array) live(now int64) (n int32) {
	shards := a.shards()
	for i := range shards {
		if shards[i].End() > now {
			n++
		}
	}
	return n
}

// rebuild resizes a slot's array to fit its unexpired shards, and drops the expired ones.
func (t *Table) rebuild(slot int, now int64) {
	a := &t.slots[slot]
	old, live := a.shards(), a.live(now)
	t.len -= int(t.lens[slot] - live)
	t.lens[slot] = live
	a.set(t.allocate(slot, int((live+1)*100/freshLoad+1+min(tail, live))))
	positions := a.size - min(tail, live)
	a.positions.Store(positions)
	shards, next := a.shards(), 0
	for i := range old {
		if old[i].End() <= now {
			t.Discarding(now, &old[i])
			continue
		}
		if next = max(next, position(old[i].ID, positions)); next == len(shards) {
			t.move(slot, tail)
			shards = a.shards()
		}
		shards[next] = old[i]
		next++
	}
	t.compact()
}

func (t *Table) removeAt(slot, i int) {
	a := &t.slots[slot]
	shards := a.shards()
	for ; i+1 < len(shards) && shards[i+1].ID != 0 && a.position(shards[i+1].ID) <= i; i++ {
		shards[i] = shards[i+1]
	}
	shards[i] = Shard{}
	t.lens[slot]--
	t.len--
}

// evictOne removes one shard from a sample: an expired one, or else the one with the least usage.
// It reports whether it removed any. The new ID, being a hash, serves as the random start of the
// sample.
func (t *Table) evictOne(now int64, id uint64) bool {
	var victim *Shard
	for seen, slots := 0, 0; seen < sampled && slots < Slots; slots++ {
		t.evictionSlot = (t.evictionSlot + 1) % Slots
		a := &t.slots[t.evictionSlot]
		shards := a.shards()
		for n, start := 0, a.position(id); n < len(shards) && seen < sampled; n++ {
			i := (start + n) % len(shards)
			l := &shards[i]
			if l.ID == 0 || l.ID == id {
				continue
			}
			if l.End() <= now {
				t.Discarding(now, l)
				t.removeAt(t.evictionSlot, i)
				return true
			}
			seen++
			if victim == nil || hasLessUsage(l, victim) {
				victim = l
			}
		}
	}
	//mutant:keep-spent set false at 3
	if !t.evicts || victim == nil || victim.Level() >= HalfLevel {
		return false
	}
	t.Discarding(now, victim)
	if t.OnEvict != nil {
		t.OnEvict(now, victim)
	}
	t.Remove(victim.ID, victim.Tag)
	t.evicted++
	return true
}

// hasLessUsage orders shards for eviction: by level, and then by the units used.
func hasLessUsage(a, b *Shard) bool {
	if a.Level() != b.Level() {
		return a.Level() < b.Level()
	}
	return a.Used() < b.Used()
}
