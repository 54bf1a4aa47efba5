package table

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestATableHoldsWhatAMapHolds(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	tab, model := New(1<<20, true), map[uint64][]uint32{}
	var ids []uint64
	for range 1500 { // generate IDs in the first and the last slot, close to both ends of each slot's range
		id := First(rng.IntN(2)*(Slots-1)) | rng.Uint64()>>(slotBits+rng.IntN(4)) | 1
		ids = append(ids, id, id^(1<<(64-slotBits)-2))
	}
	for tag := range uint32(30_000) {
		id := ids[rng.IntN(len(ids))]
		if tags := model[id]; len(tags) > 0 && rng.IntN(2) == 0 {
			tab.Remove(id, tags[0])
			model[id] = tags[1:]
		} else {
			shards := tab.Insert(1, id, tag)
			shards[len(shards)-1].SetEnd(1e9)
			model[id] = append(tags, tag)
		}
	}
	all := 0
	for id, want := range model {
		var got []uint32
		for _, l := range tab.Find(id) {
			got = append(got, l.Tag)
		}
		all += len(want)
		if !slices.Equal(got, want) {
			t.Fatalf("ID %x has the tags %v, want %v", id, got, want)
		}
	}
	walked := 0
	for _, slot := range []int{0, Slots - 1} {
		for shards := tab.Next(slot, First(slot)); shards != nil; shards = tab.Next(slot, shards[0].ID+1) {
			walked += len(shards)
		}
		tab.Sweep(1e9, slot)
	}
	if walked != all || tab.Len() != 0 {
		t.Errorf("a walk met %d of %d shards, and %d are left after their end", walked, all, tab.Len())
	}
}

func TestPackedShardFieldsAreIndependent(t *testing.T) {
	var l Shard
	l.SetUsed(MaxUsed + 5)
	l.SetEnd(maxEnd*millisecond - 1)
	l.SetLevel(MaxLevel + 1)
	l.Set(Dirty)
	if l.Used() != MaxUsed || l.End() != maxEnd*millisecond || l.Level() != MaxLevel || !l.Is(Dirty) || l.Is(Writable|Persistent) {
		t.Errorf("%+v", l)
	}
}

func TestShardTakesUnder32Bytes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	tab := New(1<<30, true)
	const slots = 64
	for n := 1; n <= slots*2500; n++ { // the same density as ten million shards over all slots
		tab.Insert(1, rng.Uint64()/(Slots/slots)|1, 2)[0].SetEnd(1e9)
		if n%(slots*250) == 0 && tab.Bytes() > 31*n {
			t.Fatalf("%d shards take %d bytes each", n, tab.Bytes()/n)
		}
	}
}
