package count

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	hour = int64(time.Hour)
	day  = 24 * time.Hour
)

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// node is a table of counts, and the copies that it has replicated at once.
type node struct {
	*Counts
	sent []Copy
}

// newNode returns a table that evicts nothing. Nodes with different seeds draw different tags.
func newNode(seed uint64) *node {
	n := &node{Counts: New(1000, false, rand.New(rand.NewPCG(seed, 0)).Uint64)}
	n.Replicate = func(shard Copy) { n.sent = append(n.sent, shard) }
	return n
}

func (n *node) take(now int64, r Rule, units int64) Taken {
	got, _ := open(n.Counts, now, r).Take(units, TakeOptions{})
	return got
}

func (n *node) used(now int64, r Rule) int64 { return r.Capacity() - open(n.Counts, now, r).Remaining }

// shards returns the unexpired shards of the first slot, which has all IDs of the tests.
func (n *node) shards(now int64) (copies []Copy) {
	for shards := n.Next(0, 0); shards != nil; shards = n.After(shards[0].ID) {
		for i := range shards {
			if shards[i].End() > now {
				copies = append(copies, CopyOf(now, &shards[i]))
			}
		}
	}
	return copies
}

func (n *node) merge(now int64, copies ...Copy) {
	for _, shard := range copies {
		n.Merge(now, shard, false)
	}
}

func hourly(limit int64) Rule { return Rule{Limit: limit, Period: time.Hour} }

// monthly returns the rule of a calendar month that ends in an hour.
func monthly(limit int64) Rule { return Rule{Limit: limit, Period: 30 * day, WindowLeft: time.Hour} }

// hourlyBucket fills in an hour.
func hourlyBucket(burst int64) Rule {
	return Rule{Kind: Bucket, Limit: burst, Burst: burst, Period: time.Hour}
}

// shard returns a shard of the key 1 that lasts an hour.
func shard(tag uint32, used int64) Copy {
	return Copy{ID: 1, Tag: tag, Used: used, TTL: time.Hour, Persistent: true}
}

func lasting(ttl time.Duration, c Copy) Copy {
	c.TTL = ttl
	return c
}
