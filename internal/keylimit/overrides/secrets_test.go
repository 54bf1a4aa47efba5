package overrides

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestABlockNeverLapsesInWhicheverOrderItsMovesArrive(t *testing.T) {
	const now = 1_000_000
	hashes := []uint64{1 << 60, 2 << 60, 3 << 60} // of one key, under three secrets
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		mover, peer := &Set{}, &Set{}
		first, err := mover.Write(now, block(hashes[0]))
		if err != nil {
			t.Fatal(err)
		}
		peer.Merge(now, &first)

		node := &Node{set: peer, now: Time{Wall: now}, cfg: Config{Changed: func(*Record) {}}}
		var sent []Record
		for range 3 {
			current := hashes[random.IntN(len(hashes))]
			former := slices.DeleteFunc(slices.Clone(hashes), func(h uint64) bool { return h == current })
			if r := mover.CopyToCurrent(current, 0, former); r != nil {
				mover.Merge(now, r)
				sent = append(sent, *r)
			}
			for _, r := range mover.Superseded(now, current, former) {
				mover.Merge(now, &r)
				sent = append(sent, r)
			}
		}

		for _, i := range random.Perm(len(sent)) {
			node.merge([]Record{sent[i]})
			if !slices.ContainsFunc(hashes, func(h uint64) bool { return peer.Get(h, Limits) != nil }) {
				t.Fatalf("seed %d: the key is not blocked after %+v", seed, sent[i])
			}
		}
		for r := range mover.From(0) { // the periodic synchronization
			node.merge([]Record{*r})
		}
		if peer.groupSums() != mover.groupSums() {
			t.Fatalf("seed %d: the sets still differ", seed)
		}
	}
}

func TestAMovedAndRemovedBlockDoesNotReturnFromALogAfterItsRetention(t *testing.T) {
	const now, former, current = 1_000_000, 1 << 60, 2 << 60
	blocked := block(former)
	blocked.Stamp = now
	removed := RemovalOf(now, &Record{Key: current, Stamp: now + 1})
	moved := RemovalOf(now, &blocked)
	moved.Note = policy.KeyID(current)

	var s Set
	for _, r := range []Record{blocked, removed, moved} {
		s.Merge(now+Retention.Milliseconds()+day, &r)
	}
	if s.HasAny() {
		t.Error("the block is in force again")
	}
}
