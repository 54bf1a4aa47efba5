package count

import (
	"slices"
	"testing"
	"time"
)

func TestAResetDeletesEveryCopyOfACountInAnyOrder(t *testing.T) {
	r, owner := hourly(100), newNode(1)
	k := open(owner.Counts, second, r)
	restrict(k, 1, 3)
	got, _ := k.Take(10, TakeOptions{})
	k.Refund(got.Tag, 1)
	owner.merge(second, lasting(time.Millisecond, shard(2, 1)))
	now := 2 * second
	before := owner.shards(now)
	owner.Reset(now, 1)
	equal(t, "tombstones", len(owner.sent), 1)
	owner.take(now, r, 3)

	for name, copies := range map[string][]Copy{
		"the copies first":    slices.Concat(before, owner.shards(now)),
		"the tombstone first": slices.Concat(owner.shards(now), before[:1], []Copy{shard(RefundTag(got.Tag), 1)}),
	} {
		replica := newNode(2)
		replica.merge(now, copies...)
		equal(t, name, replica.used(now, r), 3)
		equal(t, name+": shards", len(replica.shards(now)), 2)
	}
}

func TestTheResetOfABucketReachesTheReplicaAndSparesLaterUsage(t *testing.T) {
	r, owner, replica := hourlyBucket(100), newNode(1), newNode(2)
	owner.take(second, r, 50)
	replica.merge(second, owner.shards(second)...)
	owner.Reset(second, 1)
	replica.merge(second, owner.sent...)
	equal(t, "used after the reset", replica.used(second, r), 0)
	owner.take(second, r, 5)
	replica.merge(second, owner.shards(second)...)
	equal(t, "used later", replica.used(second, r), 5)
}

func TestASnapshotsBucketIsOutdatedOnlyIfItWasLoweredSince(t *testing.T) {
	r := hourlyBucket(100)
	refund := func(n *node) { open(n.Counts, second, r).Refund(AnyShard, 10) }
	reset := func(n *node) { n.Reset(second, 1) }
	nothing := func(*node) {}
	for name, tt := range map[string]struct {
		before, after func(*node)
		outdated      bool
	}{
		"unchanged":             {nothing, nothing, false},
		"refunded":              {nothing, refund, true},
		"reset":                 {nothing, reset, true},
		"refunded before":       {refund, nothing, false},
		"before and again":      {refund, refund, true},
		"then used less, reset": {nothing, func(n *node) { reset(n); n.take(second, r, 1); reset(n) }, true},
		"in a new cluster":      {nothing, func(n *node) { *n = *newNode(2); n.take(second, r, 20); refund(n) }, false},
	} {
		n := newNode(1)
		n.take(second, r, 50)
		tt.before(n)
		snapshot, known := n.shards(second), Lowerings{}
		for _, c := range snapshot {
			known.Add(c)
		}
		tt.after(n)
		outdated := slices.DeleteFunc(snapshot, func(c Copy) bool { return !n.LoweredSince(second, c, known) })
		equal(t, name, len(outdated) == 1, tt.outdated)
		equal(t, name+": another shard of the ID", n.LoweredSince(second, lasting(time.Minute, shard(2, 1)), known), false)
		equal(t, name+": once the bucket has refilled", n.LoweredSince(second+hour, Copy{ID: 1, TTL: 1}, nil), false)
	}

	n, short := newNode(1), Rule{Kind: Bucket, Limit: 9, Burst: 9, Period: time.Minute}
	n.take(second, short, 5)
	n.Reset(second, 1)
	equal(t, "the records of a bucket that is never saved", n.Len(), 0)
}

func TestABucketThatIsLoweredThreeTimesOutdatesTheSnapshotAfterTheSecond(t *testing.T) {
	n, r, known := newNode(1), hourlyBucket(100), Lowerings{}
	n.take(second, r, 50)
	for i := range 3 {
		if i == 2 {
			known.Add(n.sent[1])
		}
		open(n.Counts, second, r).Refund(AnyShard, 1)
	}
	equal(t, "outdated", n.LoweredSince(second, Copy{ID: 1, TTL: time.Minute}, known), true)
}
