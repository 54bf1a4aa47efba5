package count

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

func TestADebtIsPaidFromTheFollowingWindows(t *testing.T) {
	n, r := newNode(1), hourly(10)
	n.take(second, r, 4)
	n.take(second, r, 13)
	n.take(second, r, 8)
	equal(t, "the wait for 5 and for 6 units", fmt.Sprint(open(n.Counts, second, r).WaitFor(5), open(n.Counts, second, r).WaitFor(6)), "2h0m0s 3h0m0s")
	for window, want := range []int64{25, 15, 5, 0} {
		equal(t, "used", n.used(second+int64(window)*hour, r), want)
	}
	equal(t, "shards", n.Len(), 3)

	n = newNode(1)
	n.take(second, r, 1000)
	equal(t, "a huge debt in the 24th following window, and later", [2]int64{n.used(second+24*hour, r), n.used(second+25*hour, r)}, [2]int64{760, 0})
}

func TestACalendarDayCarriesItsDebtOnceAndAMonthKeepsIt(t *testing.T) {
	for period, want := range map[time.Duration]int64{day: 25, 30 * day: 0} {
		n, r := newNode(1), Rule{Limit: 10, Period: period, WindowLeft: time.Hour}
		n.take(second, r, 35)
		r.WindowLeft = period
		equal(t, "used in the next window", n.used(second+hour, r), want)
		equal(t, "used in the one after it", n.used(second+hour+int64(period), r), 0)
	}
}

func TestACopyThatExpiresEarlyInACalendarWindowBelongsToTheOneBefore(t *testing.T) {
	for name, tt := range map[string]struct {
		left, ttl time.Duration
		used      int64
	}{
		"just after midnight":  {day - time.Minute, 9 * time.Minute, 0},
		"a longer lifetime":    {day - time.Minute, 11 * time.Minute, 5},
		"just before midnight": {9 * time.Minute, 9 * time.Minute, 5},
	} {
		n, r := newNode(1), Rule{Limit: 10, Period: day, WindowLeft: tt.left}
		n.merge(second, lasting(tt.ttl, shard(2, 6)), lasting(day, shard(3, 1)))
		equal(t, name, n.used(second, r), tt.used)
		equal(t, name+": the reset", open(n.Counts, second, r).Reset(), tt.left)
	}
}

func TestAWindowEndsWithItsEarliestShard(t *testing.T) {
	for _, r := range []Rule{hourly(10), monthly(10)} {
		n := newNode(1)
		n.merge(second, shard(2, 1), lasting(time.Hour-time.Second, shard(4, 1)), shard(6, 1))
		equal(t, "the reset", open(n.Counts, second, r).Reset(), time.Hour-time.Second)
	}
}

func TestANodeKeepsOneShardForEachWindow(t *testing.T) {
	for earlierBy, shards := range map[time.Duration]int{time.Minute: 2, time.Minute + time.Second: 3} {
		n, r := newNode(1), hourly(10)
		n.take(second, r, 1)
		n.merge(second, lasting(time.Hour-earlierBy, shard(2, 1)))
		n.take(second, r, 1)
		equal(t, "shards", n.Len(), shards)
	}
}

func TestASlidingWindowFreesEachUnitAfterAPeriodAndAtMostASixteenthLater(t *testing.T) {
	for limit, late := range map[int64]int64{24: 0, 1000: hour / 16} {
		n, r := newNode(1), Rule{Kind: Sliding, Limit: limit, Period: time.Hour}
		step := hour / limit
		for i := range limit {
			n.take(second+i*step, r, 1)
		}
		if n.Len() > 25 {
			t.Errorf("a limit of %d has %d shards", limit, n.Len())
		}
		equal(t, "the reset is a period after the last unit", int64(open(n.Counts, second+hour-step, r).Reset()) >= hour, true)
		for i := range limit {
			due := second + i*step + hour
			if before, after := limit-n.used(due-1, r), limit-n.used(due+late, r); before > i || after <= i {
				t.Fatalf("limit %d: %d units are free just before unit %d is due, and %d after", limit, before, i, after)
			}
		}
	}
}

func TestRefundedRequestsDoNotGrowASmallSlidingWindow(t *testing.T) {
	n, r := newNode(1), Rule{Kind: Sliding, Limit: 5, Period: time.Hour}
	for now := second; now < hour; now += 10 * second {
		tag := n.take(now, r, 1).Tag
		open(n.Counts, now, r).Refund(tag, 1)
	}
	if n.Len() > 80 {
		t.Errorf("360 refunded requests have left %d shards", n.Len())
	}
}

func TestGrantedUnitsOfASlidingWindowStayUsableForAsLongAsRequested(t *testing.T) {
	for validFor, want := range map[time.Duration]time.Duration{0: 0, time.Millisecond: time.Hour / 128, time.Minute: time.Minute} {
		got, _ := open(newNode(1).Counts, second, Rule{Kind: Sliding, Limit: 5, Period: time.Hour}).Take(1, TakeOptions{ValidFor: validFor})
		equal(t, "usable for", time.Duration(got.Until-second), want)
	}
}

func TestAKeysLevelIsTheFractionThatItHasUsedOfWhatItMayUse(t *testing.T) {
	for name, tt := range map[string]struct {
		units     int64
		some, all int
		level     int64
	}{
		"a quarter":             {units: 40, level: 4},
		"in debt":               {units: 200, level: table.MaxLevel},
		"half of a minority's":  {20, 1, 4, 8},
		"all of the minority's": {40, 1, 4, table.MaxLevel},
	} {
		n := newNode(1)
		k := open(n.Counts, second, hourly(160))
		if tt.all > 0 {
			restrict(k, tt.some, tt.all)
		}
		k.Take(tt.units, TakeOptions{})
		replica := newNode(2)
		replica.merge(second, n.shards(second)[0], shard(2, 1))
		equal(t, name, replica.Find(1)[0].Level(), tt.level)
	}
}

func TestAFullTableReportsTheCalendarCountsThatItDrops(t *testing.T) {
	n, dropped, monthlyEnds := newNode(1), 0, 0
	n.OnDiscard = func(int64, table.Shard) { dropped++ }
	n.OnMonthly = func(int64) { monthlyEnds++ }
	n.SetCapacity(0)
	for _, r := range []Rule{hourly(9), monthly(9), hourlyBucket(9), {Kind: Sliding, Limit: 9, Period: time.Hour}} {
		_, ok := open(n.Counts, second, r).Take(20, TakeOptions{})
		equal(t, "counted", ok, false)
	}
	equal(t, "reported charges", dropped, 1)
	equal(t, "merged", n.Merge(second, shard(2, 1), false) || n.Put(second, Copy{ID: 1, Tag: 2, TTL: time.Minute}), false)
	equal(t, "reported, with the saved copy", dropped, 2)
	equal(t, "replicated", len(n.sent), 0)

	n.SetCapacity(2)
	n.take(second, hourly(9), 1)
	n.take(second+hour, monthly(9), 1)
	equal(t, "shards, of which the expired one is reused", n.Len(), 1)
	equal(t, "new monthly shards", monthlyEnds, 1)
}

func TestChangesAreReportedOnceAndInBatches(t *testing.T) {
	n, r, visited := newNode(1), hourly(9), 0
	n.merge(second, shard(2, 1))
	for id := uint64(1); id <= 9; id += 2 {
		var k Key
		k.Open(n.Counts, second, id, &r)
		k.Take(1, TakeOptions{})
		k.Take(1, TakeOptions{})
	}
	equal(t, "changed keys", n.DirtyKeys(), 5)
	visit := func(Copy) { visited++ }
	equal(t, "more after three, and after six", [2]bool{n.Changes(second, 3, visit), n.Changes(second, 3, visit)}, [2]bool{true, false})
	n.take(second, r, 1)
	n.Changes(second+hour, 3, visit)
	equal(t, "reported, without a shard that has expired", visited, 5)
}

func TestACopyExtendsAShardOnlyIfThatHasExpiredOrTheCopyIsAProposal(t *testing.T) {
	for name, tt := range map[string]struct {
		at     int64
		ttl    time.Duration
		extend bool
		end    int64
	}{
		"a delayed copy":     {2 * second, time.Hour, false, second + hour},
		"a proposal":         {2 * second, time.Hour, true, 2*second + hour},
		"a shorter proposal": {2 * second, time.Minute, true, second + hour},
		"after the expiry":   {2 * hour, time.Hour, false, 3 * hour},
	} {
		n := newNode(1)
		n.merge(second, shard(2, 1))
		n.Merge(tt.at, lasting(tt.ttl, shard(2, 1)), tt.extend)
		equal(t, name, [2]int64{n.Find(1)[0].End(), n.Horizon()}, [2]int64{tt.end, tt.end})
	}
	for r, want := range map[Rule]int64{hourly(9): second + hour, {Limit: 9, Period: time.Minute}: 0} {
		n := newNode(1)
		n.take(second, r, 1)
		equal(t, "the end of the saved counts", n.Horizon(), want)
	}
}

func TestABucketMergesToTheEmptierCopyToTheNanosecond(t *testing.T) {
	r := Rule{Kind: Bucket, Limit: 1e9, Burst: 1e9, Period: time.Second}
	a, b := newNode(1), newNode(2)
	a.take(second, r, 1_500_001)
	b.take(second, r, 7)
	emptier, fuller := a.shards(second), b.shards(second)
	a.merge(second, fuller...)
	b.merge(second, emptier...)
	equal(t, "used", [2]int64{a.used(second, r), b.used(second, r)}, [2]int64{1_500_001, 1_500_001})
}

func TestAKeyKeepsItsPlaceInAFullTableFromOneWindowToTheNext(t *testing.T) {
	n, r := newNode(1), hourly(9)
	n.SetCapacity(1)
	for now := second; now < 3*hour; now += hour {
		equal(t, "the fast path counts in an ended window", n.TakeFast(now, 1, &r, 1, r.Capacity()) != nil, false)
		n.take(now, r, 2)
		equal(t, "used", n.used(now, r), 2)
	}
}

func TestUnitsAreNeverCountedInARefundShard(t *testing.T) {
	n, r := newNode(1), hourly(99)
	n.merge(second, shard(2, 10))
	open(n.Counts, second, r).Refund(2, 1)
	n.take(second, r, 5)
	equal(t, "used", n.used(second, r), 14)
}
