package table

import "slices"

// In a large table, the TLB miss for a counter shard takes about as long as reading the shard. Huge
// pages avoid that miss, but need large contiguous allocations. So a large table allocates its
// arrays from large blocks. Resizing an array leaves a hole in its block, and when there are too
// many holes, the arrays of the emptiest block are moved elsewhere. Blocks are freed only by the
// garbage collector, so a slice of a moved array is stale but memory-safe.
const (
	blockShards = 8 << 20 / shardBytes
	// blocksFrom is the number of shards at which a table starts to use blocks. A smaller table
	// would waste too much of its last block.
	blocksFrom = 2 * blockShards
	// Holes may take up to 1/holeDivisor of the blocks.
	holeDivisor = 16
)

type block struct {
	free  []Shard
	live  int   // the total size of the arrays in use, in shards
	slots []int // the slots whose arrays are or were in this block
}

type blocks struct {
	all  []*block // new arrays are allocated from the last block
	of   []*block // by slot
	live int
	// blockShards and blocksFrom, unless a test has lowered them.
	size, from int
}

// allocate returns an empty array of at least n shards for a slot, and releases the slot's current
// array.
func (t *Table) allocate(slot, n int) []Shard {
	b := &t.blocks
	t.release(slot)
	if t.len < b.from || n > b.size/holeDivisor {
		shards := append([]Shard(nil), make([]Shard, n)...) // append rounds the capacity up to the allocator's size class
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
	in.free = in.free[n:]
	in.live = in.live + n
	in.slots = append(in.slots, slot)
	b.of[slot], b.live = in, b.live+n
	return shards
}

// release marks a slot's array as a hole, if the array is in a block.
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

// compact moves a few arrays out of the emptiest block if there are too many holes. Call it after
// creating a hole.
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

// move copies a slot's array to new memory, and appends at least more empty entries.
func (t *Table) move(slot, more int) {
	a := &t.slots[slot]
	shards := t.allocate(slot, int(a.size)+more)
	copy(shards, a.shards())
	a.set(shards)
}
