// Package table stores the counts of millions of keys, in about 28 bytes each.
//
// The top bits of an ID choose one of [Slots] small arrays, so no operation touches more than a
// sliver of the table. An array is a hash table that is also sorted by ID. The lots of a key are
// therefore neighbours, and an ID is a cursor that stays valid while the array grows.
//
// IDs must be evenly spread hashes. A Table is not safe for concurrent use, and a call that adds
// or removes a lot invalidates the slices and pointers from earlier calls.
package table

import (
	"math/bits"
	"unsafe"
)

const (
	slotBits = 12
	// Slots is the number of parts that keys are divided into, here and among nodes.
	Slots = 1 << slotBits

	lotBytes = int(unsafe.Sizeof(Lot{}))
	// An array is rebuilt at the first load, to the second. Both are in percent.
	fullLoad, freshLoad = 91, 82
	// tail is the room after the last position, for the lots that are pushed past it.
	tail = 8
	// A full table looks at this many lots for one to give up.
	sampled = 16
	// keptLevel is half of a limit. A lot from this level on is never given up.
	keptLevel = (MaxLevel + 1) / 2
)

// SlotOf returns the slot of an ID.
func SlotOf(id uint64) int { return int(id >> (64 - slotBits)) }

// First returns the lowest ID of a slot.
func First(slot int) uint64 { return uint64(slot) << (64 - slotBits) }

// Table is a bounded set of lots.
type Table struct {
	slots   [Slots]array
	len     int
	most    int
	evicts  bool
	hand    int // the slot that the last search for a victim ended in
	evicted int64
}

type array struct {
	lots      []Lot // ID 0 marks a gap
	positions int32 // the part of lots that IDs are spread over
	len       int32
}

// New returns a table for at most that many lots. When it is full and evicts is set, a new lot
// replaces one that has used little. Otherwise only lots that have ended make room.
func New(most int, evicts bool) *Table { return &Table{most: most, evicts: evicts} }

// SetMost changes the bound. A table that is above it does not grow.
func (t *Table) SetMost(most int) { t.most = most }

// Len returns the number of lots, including those that have ended but are not yet swept.
func (t *Table) Len() int { return t.len }

// LenOf is Len for one slot.
func (t *Table) LenOf(slot int) int { return int(t.slots[slot].len) }

// Evicted returns how many lots were given up before their end.
func (t *Table) Evicted() int64 { return t.evicted }

// Bytes returns the memory of the arrays.
func (t *Table) Bytes() (n int) {
	for i := range t.slots {
		n += cap(t.slots[i].lots) * lotBytes
	}
	return n
}

// Find returns the lots of an ID, which the caller may change, but not their ID.
func (t *Table) Find(id uint64) []Lot {
	a := &t.slots[SlotOf(id)]
	return a.run(a.search(id), id)
}

// Next returns the lots of the lowest ID from `from` on in a slot, or nil.
func (t *Table) Next(slot int, from uint64) []Lot {
	a := &t.slots[slot]
	if SlotOf(from) != slot {
		return nil
	}
	for i := a.search(from); i < len(a.lots); i++ {
		if id := a.lots[i].ID; id != 0 {
			return a.run(i, id)
		}
	}
	return nil
}

// Insert adds an empty lot after those that the ID has, and returns them all. It returns nil if
// there is no room.
func (t *Table) Insert(now int64, id uint64, tag uint32) []Lot {
	if t.len >= t.most && !t.makeRoom(now, id) {
		return nil
	}
	a := &t.slots[SlotOf(id)]
	if (a.len+1)*100 > a.positions*fullLoad {
		t.rebuild(a, now)
	}
	first := a.search(id)
	at := first + len(a.run(first, id))
	gap := at
	for gap < len(a.lots) && a.lots[gap].ID != 0 {
		gap++
	}
	if gap == len(a.lots) {
		a.lots = append(make([]Lot, 0, gap+tail), a.lots...)[:gap+tail]
	}
	copy(a.lots[at+1:gap+1], a.lots[at:gap])
	a.lots[at] = Lot{ID: id, Tag: tag}
	a.len++
	t.len++
	return a.lots[first : at+1]
}

// Remove deletes a lot, if it is there.
func (t *Table) Remove(id uint64, tag uint32) {
	a := &t.slots[SlotOf(id)]
	for i := a.search(id); i < len(a.lots) && a.lots[i].ID == id; i++ {
		if a.lots[i].Tag == tag {
			t.removeAt(a, i)
			return
		}
	}
}

// Sweep frees the lots of a slot that have ended, if they are worth the work.
func (t *Table) Sweep(now int64, slot int) {
	a := &t.slots[slot]
	if ended := a.len - a.live(now); ended > a.len/16 {
		t.rebuild(a, now)
	}
}

// Drop empties a slot.
func (t *Table) Drop(slot int) {
	t.len -= int(t.slots[slot].len)
	t.slots[slot] = array{}
}

func (a *array) position(id uint64) int {
	hi, _ := bits.Mul64(id<<slotBits, uint64(a.positions))
	return int(hi)
}

// search returns the index at which an ID is, or would be.
func (a *array) search(id uint64) int {
	i := a.position(id)
	for i < len(a.lots) && a.lots[i].ID-1 < id-1 && id != 0 { // a gap wraps around, and ends it
		i++
	}
	return i
}

func (a *array) run(first int, id uint64) []Lot {
	end := first
	for end < len(a.lots) && a.lots[end].ID == id {
		end++
	}
	return a.lots[first:end]
}

func (a *array) live(now int64) (n int32) {
	for i := range a.lots {
		if a.lots[i].End() > now {
			n++
		}
	}
	return n
}

// rebuild sizes an array for the lots that still count, and keeps only those.
func (t *Table) rebuild(a *array, now int64) {
	old, live := a.lots, a.live(now)
	t.len -= int(a.len - live)
	a.len, a.positions = live, (live+1)*100/freshLoad+1
	// append rounds up to what the allocator hands out anyway, and positions use that too.
	a.lots = append([]Lot(nil), make([]Lot, a.positions+min(tail, live))...)
	a.lots = a.lots[:cap(a.lots)]
	a.positions = int32(len(a.lots)) - min(tail, live)
	next := 0
	for i := range old {
		if old[i].End() <= now {
			continue
		}
		if next = max(next, a.position(old[i].ID)); next == len(a.lots) {
			a.lots = append(make([]Lot, 0, next+tail), a.lots...)[:next+tail]
		}
		a.lots[next] = old[i]
		next++
	}
}

func (t *Table) removeAt(a *array, i int) {
	for ; i+1 < len(a.lots) && a.lots[i+1].ID != 0 && a.position(a.lots[i+1].ID) <= i; i++ {
		a.lots[i] = a.lots[i+1]
	}
	a.lots[i] = Lot{}
	a.len--
	t.len--
}

// makeRoom removes one of a sample of lots: one that has ended, or else the one that has used least.
// The new ID, being a hash, says where the sample begins.
func (t *Table) makeRoom(now int64, id uint64) bool {
	var victim *Lot
	for seen, slots := 0, 0; seen < sampled && slots < Slots; slots++ {
		t.hand = (t.hand + 1) % Slots
		a := &t.slots[t.hand]
		for n, start := 0, a.position(id); n < len(a.lots) && seen < sampled; n++ {
			i := (start + n) % len(a.lots)
			l := &a.lots[i]
			if l.ID == 0 || l.ID == id {
				continue
			}
			if l.End() <= now {
				t.removeAt(a, i)
				return true
			}
			if seen++; victim == nil || l.Level() < victim.Level() || l.Level() == victim.Level() && l.Used() < victim.Used() {
				victim = l
			}
		}
	}
	//mutant:keep-spent set false at 3
	if !t.evicts || victim == nil || victim.Level() >= keptLevel {
		return false
	}
	t.Remove(victim.ID, victim.Tag)
	t.evicted++
	return true
}
