package table

import (
	"math/rand/v2"
	"testing"
	"unsafe"
)

// withSmallBlocks returns a table that starts to use blocks at 4,000 shards.
func withSmallBlocks() *Table {
	tab := New(1<<30, true)
	tab.blocks.size, tab.blocks.from = 2000, 4000
	return tab
}

func TestBlocksKeepEveryShardAndWasteLittle(t *testing.T) {
	const slots, lifetime = 1024, 60_000 // one new shard per millisecond
	rng, tab := rand.New(rand.NewPCG(1, 1)), withSmallBlocks()
	ids := make([]uint64, 2*lifetime)
	for i := range ids {
		now := int64(i) * millisecond
		ids[i] = rng.Uint64()/(Slots/slots) | 1
		tab.Insert(now, ids[i], uint32(i))[0].SetEnd(now + lifetime*millisecond)
		if i%50 == 0 {
			tab.Sweep(now, i/50%slots)
		}
		b := &tab.blocks
		if full := (len(b.all) - 1) * b.size; b.live < full-full/holeDivisor-b.size {
			t.Fatalf("after %d shards, %d blocks hold only %d", i, len(b.all), b.live)
		}
	}
	if tab.blocks.live < lifetime {
		t.Errorf("blocks hold %d of %d shards", tab.blocks.live, tab.Len())
	}
	for i := lifetime; i < len(ids); i++ {
		if shards := tab.Find(ids[i]); len(shards) != 1 || shards[0].Tag != uint32(i) {
			t.Fatalf("shard %d is %+v", i, shards)
		}
	}
}

func TestShrinkingTableFreesItsBlocks(t *testing.T) {
	const slots, kept = 512, 16
	rng, tab := rand.New(rand.NewPCG(1, 1)), withSmallBlocks()
	for range 20_000 {
		tab.Insert(1, rng.Uint64()/(Slots/slots)|1, 2)[0].SetEnd(1e9)
	}
	before := len(tab.blocks.all)
	for slot := kept; slot < slots; slot++ {
		tab.Drop(slot)
	}
	if before == 0 || len(tab.blocks.all) > 0 || tab.Bytes() > 40*tab.Len() {
		t.Errorf("%d of %d blocks are left, and %d shards take %d bytes", len(tab.blocks.all), before, tab.Len(), tab.Bytes())
	}
}

func TestPrefetchAddressIsJustBeforeTheShard(t *testing.T) {
	rng, tab := rand.New(rand.NewPCG(1, 1)), New(1<<30, true)
	for range 1000 {
		id := rng.Uint64()/Slots | 1
		shard := &tab.Insert(1, id, 2)[0]
		shard.SetEnd(1e9)
		base, offset := tab.PrefetchAddress(id)
		if behind := uintptr(unsafe.Pointer(shard)) - uintptr(base) - uintptr(offset); behind > uintptr(100*shardBytes) {
			t.Fatalf("a shard is %d bytes behind its place", int(behind))
		}
	}
}
