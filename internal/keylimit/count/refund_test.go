package count

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

func TestARefundReturnsOnlyUnitsThatStillCount(t *testing.T) {
	strictly := func(r Rule) Rule {
		r.Strict = true
		return r
	}
	for name, tt := range map[string]struct {
		rule       Rule
		tag        uint32
		units      int64
		used, late int64 // of 12 in the shards 2 and 4
	}{
		"part of a shard":            {hourly(99), 2, 3, 9, 0},
		"more than the shard":        {hourly(99), 2, 9, 7, 0},
		"an unknown shard":           {hourly(99), 8, 3, 12, 0},
		"an expired shard":           {hourly(99), 6, 3, 12, 0},
		"any shard":                  {hourly(99), AnyShard, 9, 3, 0},
		"more than all shards":       {hourly(99), AnyShard, 50, 0, 0},
		"any shard, strict":          {strictly(hourly(99)), AnyShard, 3, 12, 0},
		"monthly, beyond the shard":  {monthly(99), 2, 9, 3, 0},
		"monthly, any shard":         {monthly(99), AnyShard, 50, 0, 0},
		"monthly and strict":         {strictly(monthly(99)), 2, 9, 7, 0},
		"monthly, an expired shard":  {monthly(99), 6, 3, 12, 3},
		"monthly, a refund's tag":    {monthly(99), 5, 3, 12, 0},
		"monthly, more than the key": {monthly(99), 2, 50, 0, 0},
	} {
		n, late := newNode(1), int64(0)
		n.OnLateRefund = func(_ uint64, _ uint32, units int64) { late += units }
		n.merge(second, shard(2, 5), shard(4, 8), shard(5, 1))
		n.merge(second, lasting(time.Second, shard(6, 20)))
		k := open(n.Counts, 2*second, tt.rule)
		k.Refund(tt.tag, tt.units)
		equal(t, name, [2]int64{99 - k.Remaining, late}, [2]int64{tt.used, tt.late})
		n.merge(2*second, shard(10, 30))
		equal(t, name+", with a later shard", n.used(2*second, tt.rule), tt.used+30)
	}
}

func TestARefundOfUnknownUnitsCancelsDebtsFirst(t *testing.T) {
	n, r := newNode(1), hourly(10)
	n.take(second, r, 25)
	open(n.Counts, second, r).Refund(AnyShard, 5)
	open(n.Counts, second, r).Refund(AnyShard, 2)
	equal(t, "used now, and in the next window", [2]int64{n.used(second, r), n.used(second+hour, r)}, [2]int64{18, 8})
	equal(t, "the wait for three units", open(n.Counts, second, r).WaitFor(3), 2*time.Hour)
	n.take(second, r, 3)
	equal(t, "a new debt fills the next window first", n.used(second+2*hour, r), 1)
}

func TestARefundFillsABucketUpToItsBurst(t *testing.T) {
	for units, want := range map[int64]int64{4: 6, 50: 0} {
		n, r := newNode(1), hourlyBucket(100)
		n.take(second, r, 10)
		open(n.Counts, second, r).Refund(AnyShard, units)
		n.take(second, r, 1)
		equal(t, "used", n.used(second, r), want+1)
	}
}

func TestMonthlyRefundsAtTwoNodesAddUp(t *testing.T) {
	r, a, b := monthly(99), newNode(1), newNode(2)
	tag := a.take(second, r, 50).Tag
	open(a.Counts, second, r).Refund(tag, 3)
	k := open(b.Counts, second, r)
	k.RefundCurrent(tag, 4)
	equal(t, "remaining before the charge has arrived", k.Remaining, 99)
	a.merge(second, b.shards(second)...)
	equal(t, "used", a.used(second, r), 43)
	r.Sum = true
	equal(t, "used, as read under a former secret", a.used(second, r), 43)
}

func TestACurrentRefundGoesToTheMonthOfItsShardUnlessThatWasReset(t *testing.T) {
	n, r, late := newNode(1), monthly(99), int64(0)
	n.OnLateRefund = func(_ uint64, _ uint32, units int64) { late += units }
	n.merge(second, lasting(20*time.Minute, shard(2, 10)), shard(4, 10))
	open(n.Counts, second, r).RefundCurrent(2, 3)
	equal(t, "used once that shard has expired", n.used(hour/2, r), 10)
	n.Reset(second, 1)
	n.take(second, r, 10)
	open(n.Counts, second, r).RefundCurrent(4, 3)
	equal(t, "used after a reset, and passed on to the invoice", [2]int64{n.used(second, r), late}, [2]int64{10, 3})

	empty := newNode(2)
	open(empty.Counts, second, r).Refund(AnyShard, 3)
	equal(t, "the shards of a refund that had no effect", empty.Len(), 0)
}

// correct changes a count as an owner does, and leaves a receipt.
func (n *node) correct(r Rule, tag uint32, units int64) {
	receipt, k := Receipt{Name: 7, TTL: time.Hour}, open(n.Counts, second, r)
	if units > 0 {
		got, _ := k.Take(units, TakeOptions{})
		receipt.Tag, receipt.Units = got.Tag, units
	} else {
		receipt.Tag, receipt.Units = k.RefundAndName(tag, -units)
		receipt.Units = -receipt.Units
	}
	n.WriteReceipt(second, 1, receipt)
}

func TestACorrectionThatTwoOwnersHaveAppliedCountsOnce(t *testing.T) {
	owns, ownsNot := func(uint64) bool { return true }, func(uint64) bool { return false }
	for _, r := range []Rule{hourly(99), monthly(99)} {
		for _, units := range []int64{6, -6} {
			a, b := newNode(1), newNode(2)
			tag := a.take(second, r, 20).Tag
			open(a.Counts, second, r).Refund(tag, 1)
			b.merge(second, a.shards(second)...)
			equal(t, "has the receipt before", a.HasReceipt(second, 1, 7), false)
			a.correct(r, tag, units)
			b.correct(r, tag, units)
			equal(t, "has it, and after its end", [2]bool{a.HasReceipt(second, 1, 7), a.HasReceipt(second+hour, 1, 7)}, [2]bool{true, false})

			a.merge(second, b.sent...)
			a.UndoDuplicates(2*second, owns) // before the shard that the receipt names
			a.merge(second, b.shards(second)...)
			twice := a.used(second, r)
			a.UndoDuplicates(second, owns)
			a.UndoDuplicates(2*second, ownsNot)
			equal(t, "used too early, or at another node than the owner", a.used(second, r), twice)
			for now := 2 * second; now < 5*second; now += second {
				a.UndoDuplicates(now, owns)
			}
			equal(t, "used", a.used(5*second, r), 19+units)
			equal(t, "all is saved", slices.ContainsFunc(a.shards(second), func(c Copy) bool { return !c.Persistent }), false)
		}
	}
}

func TestADuplicateIsGivenUpAfterAMinute(t *testing.T) {
	r, a, b := hourly(99), newNode(1), newNode(2)
	a.correct(r, AnyShard, 6)
	b.correct(r, AnyShard, 6)
	a.merge(second, b.shards(second)...)
	a.UndoDuplicates(62*second, func(uint64) bool { return false })
	a.UndoDuplicates(63*second, func(uint64) bool { return true })
	equal(t, "used", a.used(63*second, r), 12)
}

func TestTheReceiptOfACorrectionThatCannotBeUndoneIsOneRecord(t *testing.T) {
	for name, r := range map[string]Rule{"a bucket": hourlyBucket(99), "a count of 0": hourly(99)} {
		n := newNode(1)
		tag := n.take(second, r, 6).Tag
		open(n.Counts, second, r).Refund(tag, 6-min(r.Burst, 3))
		n.sent = nil
		n.correct(r, AnyShard, -2)
		equal(t, name, len(slices.DeleteFunc(n.sent, func(c Copy) bool { return c.Level != table.MaxLevel/2 })), 1)
	}
}

func TestAReceiptNamesTheShardWhoseRefundsWereRaised(t *testing.T) {
	n, r := newNode(1), monthly(99)
	n.merge(second, shard(2, 10), shard(3, 1))
	own := n.take(second, r, 5).Tag
	open(n.Counts, second, r).Refund(own, 1)
	equal(t, "a part", fmt.Sprint(open(n.Counts, second, r).RefundAndName(2, 4)), fmt.Sprint(own, 4))
	equal(t, "more than is left", fmt.Sprint(open(n.Counts, second, r).RefundAndName(2, 50)), fmt.Sprint(own, 9))
}

// A duplicate refund makes the count look too low, and another refund would stop at 0 too early.
func TestAMonthlyRefundIsCompleteWhileADuplicateAwaitsItsUndoing(t *testing.T) {
	for name, tt := range map[string]struct {
		tag  uint32
		used int64
	}{"a known shard": {2, 1}, "any shard": {AnyShard, 1}, "an unknown shard": {6, 4}, "an expired shard": {4, 4}} {
		r, a, b := monthly(99), newNode(1), newNode(2)
		for _, n := range []*node{a, b} {
			n.merge(second, shard(2, 10))
			n.correct(r, 2, -6)
		}
		a.merge(second, b.shards(second)...)
		a.merge(second, lasting(time.Millisecond, shard(4, 1)))
		open(a.Counts, 2*second, r).RefundAndName(tt.tag, 3)
		a.UndoDuplicates(2*second, func(uint64) bool { return true })
		equal(t, name, a.used(2*second, r), tt.used)
	}
}

func TestADuplicateWaitsForTheShardThatItNames(t *testing.T) {
	owns := func(uint64) bool { return true }
	r, a, b := hourly(99), newNode(1), newNode(2)
	a.correct(r, AnyShard, 6)
	b.correct(r, AnyShard, 5)
	a.merge(second, b.sent...)
	a.UndoDuplicates(2*second, owns)
	a.merge(2*second, slices.DeleteFunc(b.shards(second), func(c Copy) bool { return c.ID != 1 })...)
	a.UndoDuplicates(2*second, owns)
	equal(t, "used", a.used(2*second, r), 6)
}

func TestARefundEndsWithTheShardThatItLowers(t *testing.T) {
	n, r := newNode(1), hourly(99)
	n.merge(second, shard(2, 10), lasting(time.Minute, shard(3, 4)), lasting(time.Minute, shard(4, 20)), shard(5, 20), shard(6, 30))
	k := open(n.Counts, hour/2, r)
	equal(t, "remaining", k.Remaining, 59)
	equal(t, "the wait for all units", k.WaitFor(99), time.Duration(second+hour/2))
	k.Refund(6, 30)
	equal(t, "remaining after a refund", k.Remaining, 89)
}
