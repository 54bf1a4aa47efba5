package count

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestAPeersDeletionOfAShardSparesUnreplicatedIncrements(t *testing.T) {
	r := Rule{Limit: 100, Period: time.Hour}
	for name, tt := range map[string]struct{ unsent, want int64 }{
		"the peer has seen the whole shard": {0, 30},
		"increments are still on their way": {3, 38}, // overcounting is safer than undercounting
	} {
		c := New(100, true, rand.Uint64)
		own, _ := open(c, second, r).Take(5, TakeOptions{})
		c.Changes(second, 10, func(Copy) {})
		if tt.unsent > 0 {
			open(c, second, r).Take(tt.unsent, TakeOptions{})
		}
		c.Merge(second, Copy{ID: 1, Tag: 2, Used: 25 + 5, TTL: time.Hour}, false)
		c.Merge(second, Copy{ID: 1, Tag: own.Tag}, false)
		if used := r.Limit - open(c, second, r).Remaining; used != tt.want {
			t.Errorf("%s: %d are used, want %d", name, used, tt.want)
		}
	}
}

func TestARightIsVoidIfAnotherNodeHasIncrementedItsShard(t *testing.T) {
	c, r := New(100, true, rand.Uint64), Rule{Limit: 100, Period: time.Hour}
	c.Merge(second, Copy{ID: 1, Tag: 2, Used: 9, TTL: time.Hour}, false)
	c.TakeRight(second, Copy{ID: 1, Tag: 2, Used: 5, TTL: time.Hour})
	if got, _ := open(c, second, r).Take(1, TakeOptions{}); got.Tag == 2 {
		t.Error("the node increments that shard too")
	}
}

func TestShardsKeepTheirCountsAtAPeerIfTheRandomTagRepeats(t *testing.T) {
	r := Rule{Kind: Sliding, Strict: true, Limit: 4, Period: time.Minute}
	for _, random := range []uint64{0, 0xfffe, 0xffff_fffe} {
		owner := New(100, true, func() uint64 { return random })
		peer := New(100, true, rand.Uint64)
		owner.Seal()
		for i := range r.Limit {
			now := (1 + i) * second
			k := open(owner, now, r)
			taken, _ := k.Take(1, TakeOptions{Exclusive: true})
			shard, _ := k.Copy(taken.Tag)
			peer.Merge(now, shard, true)
		}
		if left := open(peer, 5*second, r).Remaining; left != 0 {
			t.Errorf("random %#x: the peer has %d of %d left, want none", random, left, r.Limit)
		}
	}
}

func TestAfterASealAHigherCopyHidesNoIncrementOfAnyKey(t *testing.T) {
	const keys = 200_000 // enough for a rule that fails for one key in tens of thousands
	r := Rule{Strict: true, Limit: 10, Period: 24 * time.Hour}
	random := rand.New(rand.NewPCG(1, 2))
	c := New(2*keys, false, random.Uint64)
	take := func(id uint64, n int64) Copy {
		var k Key
		k.Open(c, second, id, &r)
		taken, _ := k.Take(n, TakeOptions{Exclusive: true})
		shard, _ := k.Copy(taken.Tag)
		return shard
	}
	var outdated []Copy
	for range keys {
		outdated = append(outdated, take(random.Uint64()|1, 1))
	}
	c.Seal()
	for _, shard := range outdated {
		take(shard.ID, 2)
		take(shard.ID, 1)
		shard.Used = 5
		c.Merge(second, shard, false)
		var k Key
		k.Open(c, second, shard.ID, &r)
		if k.Remaining != 2 || len(k.shards) != 2 {
			t.Fatalf("key %#x has %d left in %d shards, want 2 in 2", shard.ID, k.Remaining, len(k.shards))
		}
	}
}
