package table

import "slices"

// In a large table, finding a lot's page takes about as long as reading the lot. Huge pages spare
// that, but need memory in large pieces. So such a table carves its arrays from blocks. An array that
// is rebuilt leaves a hole, and when there are too many, the emptiest block's arrays move out. The
// collector frees a block, so a slice that is kept too long is stale but safe.
const (
	blockShards = 8 << 20 / shardBytes
	// blocksFrom is the size of a large table. A smaller one would waste too much of its last block.
	blocksFrom = 2 * blockShards
	// Holes may take one part in so many.
	holeDivisor = 16
)

type block struct {
	free  []Shard
	live  int   // lots in its arrays
	slots []int // whose arrays are in it, or were
}

type blocks struct {
	all  []*block // the last is being carved
	of   []*block // by slot
	live int
	// The constants, unless a test has made them smaller.
	size, from int
}

// allocate returns at least n gaps for a slot, whose present array must be given up for them.
func (t *Table) allocate(slot, n int) []Shard {
	b := &t.blocks
	t.release(slot)
	if t.len < b.from || n > b.size/holeDivisor {
		shards := append([]Shard(nil), make([]Shard, n)...) // append rounds up to what the allocator hands out anyway
		return shards[:cap(shards)]
	}
	if b.of == nil {
		b.of = make([]*block, Slots)
	}
	if len(b.all) == 0 || len(b.all[len(b.all)-1].free) < n {
		shards := make([]Shard, b.size)
		preferHugePages(shards)
		b.all = append(b.all, &block{free: shards})
	}
	in := b.all[len(b.all)-1]
	shards := in.free[:n:n]
	in.free, in.live, in.slots = in.free[n:], in.live+n, append(in.slots, slot)
	b.of[slot], b.live = in, b.live+n
	return shards
}

// release makes a hole of a slot's array, if that is in a block.
func (t *Table) release(slot int) {
	b := &t.blocks
	if b.of == nil || b.of[slot] == nil {
		return
	}
	in, n := b.of[slot], int(t.slots[slot].size)
	b.of[slot], b.live = nil, b.live-n
	if in.live -= n; in.live == 0 {
		b.all = slices.DeleteFunc(b.all, func(other *block) bool { return other == in })
	}
}

// compact moves a few arrays out of the emptiest block, if there are too many holes. It is called
// whenever one has been made.
func (t *Table) compact() {
	b := &t.blocks
	for range holeDivisor {
		full := len(b.all) - 1
		if full < 0 || t.len >= b.from && full*b.size-(b.live-b.all[full].live) <= full*b.size/holeDivisor {
			return
		}
		emptiest := slices.MinFunc(b.all[:max(1, full)], func(x, y *block) int { return x.live - y.live })
		for b.of[emptiest.slots[0]] != emptiest {
			emptiest.slots = emptiest.slots[1:]
		}
		t.move(emptiest.slots[0], 0)
	}
}

// move copies a slot's array to new memory, with more gaps at its end.
func (t *Table) move(slot, more int) {
	a := &t.slots[slot]
	shards := t.allocate(slot, int(a.size)+more)
	copy(shards, a.shards())
	a.set(shards)
}
