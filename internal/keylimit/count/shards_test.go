package count

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestAnOwnerReusesAnotherNodesShardOnlyToBoundTheirNumber(t *testing.T) {
	for name, tt := range map[string]struct {
		strict, sealed, exclusive bool
		kind                      Kind
		period                    time.Duration
		reusesFrom                int
	}{
		"beside another owner":     {period: time.Hour, reusesFrom: 32},
		"as the only owner":        {exclusive: true, period: time.Hour, reusesFrom: 4},
		"with votes":               {strict: true, exclusive: true, period: time.Hour, reusesFrom: 1},
		"strict, without votes":    {strict: true, period: time.Hour, reusesFrom: 32},
		"sealed":                   {strict: true, exclusive: true, sealed: true, period: time.Hour, reusesFrom: 12},
		"sealed, a short period":   {strict: true, exclusive: true, sealed: true, period: time.Minute, reusesFrom: 1},
		"sealed, a sliding window": {strict: true, exclusive: true, sealed: true, kind: Sliding, period: time.Hour, reusesFrom: 1},
	} {
		for _, others := range []int{tt.reusesFrom - 1, tt.reusesFrom, 40} {
			n, r := newNode(1), Rule{Kind: tt.kind, Strict: tt.strict, Limit: 99, Period: tt.period}
			if tt.sealed {
				n.Seal()
			}
			for i := range uint32(others) {
				n.merge(second, Copy{ID: 1, Tag: 2 + 2*i, Used: 1, TTL: tt.period, Persistent: tt.period >= time.Hour})
			}
			open(n.Counts, second, r).Take(1, TakeOptions{Exclusive: tt.exclusive})
			equal(t, fmt.Sprint(name, ": reuses one of ", others), n.Len() == others, others >= tt.reusesFrom)
		}
	}
}

func TestASnapshotThatIsAheadMakesANodeCountInNewShardsOnce(t *testing.T) {
	r := Rule{Strict: true, Limit: 99, Period: time.Hour}
	for name, tt := range map[string]struct {
		restored Copy
		shards   int
	}{"the same amount": {shard(2, 5), 1}, "a higher one": {shard(2, 6), 2}, "an unknown shard": {shard(4, 1), 2}} {
		n := newNode(1)
		n.merge(second, shard(2, 5))
		for range 2 {
			n.SealIfAhead(tt.restored)
			open(n.Counts, second, r).Take(1, TakeOptions{Exclusive: true})
			tt.restored.Used += 100 * int64(tt.shards-1)
		}
		equal(t, name, n.Len(), tt.shards)
	}
}

func TestANodeGivesUpItsRightsToSavedWindowsButMayKeepOneInEach(t *testing.T) {
	for keepOne, want := range map[bool]string{false: "[2 4 6]", true: "[4]"} {
		n := newNode(1)
		n.merge(second, shard(12, 1))
		for _, c := range []Copy{
			shard(2, 1), lasting(time.Hour+time.Minute, shard(4, 1)), lasting(30*time.Minute, shard(6, 1)),
			shard(3, 1), shard(BucketTag, 0), {ID: 1, Tag: 10, TTL: time.Hour}, lasting(time.Second, shard(8, 1)),
		} {
			n.TakeRight(second, c)
		}
		var released []uint32
		for range 2 {
			GiveUpRights(2*second, n.Find(1), keepOne, func(c Copy) { released = append(released, c.Tag) })
		}
		equal(t, "released, each once", fmt.Sprint(released), want)

		holds, passed := newNode(2), 0
		holds.hold(second, 1, time.Hour)
		holds.hold(second, 1, time.Hour)
		GiveUpRights(second, holds.Find(recordsOf(1)), keepOne, func(Copy) { passed++ })
		equal(t, "the rights to holds stay with the node that serves", passed == 0, keepOne)
	}
}

func TestARightComesWithTheRefundsOfItsShard(t *testing.T) {
	n := newNode(1)
	n.merge(second, shard(2, 5), lasting(time.Minute, shard(3, 4)))
	refunds, _ := RefundsOf(second, n.Find(1), 2)
	_, later := RefundsOf(hour/2, n.Find(1), 2)
	equal(t, "refunded, and once that has expired", fmt.Sprint(refunds.Used, later), "4 false")
	equal(t, "several shards, and fully refunded", [2]bool{HasSeveralShards(n.Find(1)), FullyRefunded(n.Find(1), &n.Find(1)[0])}, [2]bool{})

	n.TakeRight(second, lasting(0, shard(2, 5)))
	equal(t, "a right without a lifetime is used", n.take(second, hourly(99), 1).Tag == 2, false)
	equal(t, "shards", n.Len(), 3)
	equal(t, "several shards then", HasSeveralShards(n.Find(1)), true)
}

func TestAHigherCopyEndsTheRightToItsShard(t *testing.T) {
	for used, keeps := range map[int64]bool{5: true, 6: false} {
		n, r := newNode(1), hourly(99)
		tag := n.take(second, r, 5).Tag
		n.merge(second, shard(tag, used))
		equal(t, "the fast path increments it", n.TakeFast(second, 1, &r, 1, r.Capacity()) != nil, keeps)
		equal(t, "the slow path does", n.take(second, r, 1).Tag == tag, keeps)
	}
}

func TestTheFastPathLeavesAllOtherCasesToTheSlowPath(t *testing.T) {
	n, r := newNode(1), monthly(99)
	n.take(second, r, 1)
	equal(t, "taken in the common case", n.TakeFast(second, 1, &r, 1, r.Capacity()) != nil, true)
	r.WindowLeft = 2 * time.Hour
	equal(t, "taken in another calendar window", n.TakeFast(second, 1, &r, 1, r.Capacity()) != nil, false)
	r.WindowLeft = time.Hour
	n.merge(second, shard(2, 1))
	equal(t, "taken beside another shard", n.TakeFast(second, 1, &r, 1, r.Capacity()) != nil, false)
}

func TestMarkersAreRecognizedAndDeletedWithoutTheRefundsBesideThem(t *testing.T) {
	for _, r := range []Rule{hourly(99), {Kind: Sliding, Limit: 99, Period: time.Hour}} {
		n := newNode(1)
		k := open(n.Counts, second, r)
		restrict(k, 1, 3)
		got, _ := k.Take(9, TakeOptions{})
		k.Refund(got.Tag, 2)
		equal(t, "markers", len(slices.DeleteFunc(n.shards(second), func(c Copy) bool { return !n.IsMarker(c) })), 1)
		n.DeleteMarkers(0)
		equal(t, "deleted without time for it", !slices.ContainsFunc(n.shards(second), n.IsMarker), false)
		n.DeleteMarkers(1)
		equal(t, "deleted", !slices.ContainsFunc(n.shards(second), n.IsMarker), true)
		equal(t, "used", n.used(second, r), 7)
	}
}

func TestASideRetriesWhenItsWindowEndsIfThatIsSooner(t *testing.T) {
	n, r := newNode(1), Rule{Limit: 9, Period: 300 * time.Millisecond}
	k := open(n.Counts, second, r)
	restrict(k, 1, 3)
	equal(t, "for more than its fraction of a new window", k.WaitFor(4), SideRetry)
	k.Take(3, TakeOptions{})
	equal(t, "after using its fraction", k.WaitFor(1), r.Period)
	k = open(n.Counts, second+int64(r.Period), r)
	restrict(k, 1, 3)
	equal(t, "its fraction of the next window", k.Remaining, 3)
}

func TestASidesUsageOfAnEndedWindowDoesNotCountInTheNext(t *testing.T) {
	n := newNode(1)
	for _, tt := range []struct {
		now  int64
		left time.Duration
	}{{second, 5 * time.Minute}, {2 * second, day}} { // the second time, the shard is a delayed copy of yesterday's
		k := open(n.Counts, tt.now, Rule{Limit: 90, Period: day, WindowLeft: tt.left})
		restrict(k, 1, 3)
		equal(t, "remaining", k.Remaining, 30)
		k.Take(30, TakeOptions{})
	}
}
