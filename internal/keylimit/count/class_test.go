package count

import (
	"fmt"
	"testing"
	"time"
)

func TestEachClassInOverloadBorrowsLessThanTheOneBefore(t *testing.T) {
	for name, tt := range map[string]struct{ reserves, usable []int64 }{
		"its own and the lower reserves": {[]int64{600_000, 300_000, 100_000}, []int64{800_000, 400_000, 125_000}},
		"three quarters of the higher":   {[]int64{100_000, 100_000, 800_000}, []int64{550_000, 412_500, 309_375}},
	} {
		for i, c := range Classes(tt.reserves) {
			equal(t, name, Whole-c.LeavesInOverload, tt.usable[i])
		}
	}
}

func TestOnlyABucketHasClassesAndAtMostEight(t *testing.T) {
	bucket, window := hourlyBucket(9), hourly(9)
	for number, want := range map[int64]bool{0: false, 1: true, MaxClasses: true, MaxClasses + 1: false} {
		c := Class{Number: number}
		equal(t, fmt.Sprint("class ", number), [2]bool{c.Valid(&bucket), c.Valid(&window)}, [2]bool{want, false})
	}
}

func TestAReserveIsItsFractionOfTheBucketAndHoldsAtLeastOneToken(t *testing.T) {
	c := Class{Number: 1, Reserve: Whole / 4}
	small, perToken := c.ReserveRule(hourlyBucket(2))
	equal(t, "the burst for a small bucket", small.Burst, perToken)
	for _, r := range []Rule{hourlyBucket(100), {Kind: Bucket, Limit: 8, Burst: MaxLimit / 100, Period: time.Hour}, {Kind: Bucket, Limit: MaxLimit / 100, Burst: 8, Period: time.Hour}} {
		reserve, perToken := c.ReserveRule(r)
		equal(t, "valid", reserve.Valid(), true)
		equal(t, "rate and burst", [2]int64{reserve.Limit / perToken, reserve.Burst / perToken}, [2]int64{r.Limit / 4, r.Burst / 4})
	}
}

func TestAClassLeavesItsFloorButCanAlwaysTakeOneToken(t *testing.T) {
	c, r := Class{Leaves: 300_000, LeavesInOverload: Whole}, hourlyBucket(100)
	k := open(newNode(1).Counts, second, r)
	equal(t, "the highest cost", c.Capacity(&r), 70)
	equal(t, "the floors", [2]int64{c.Floor(k, false), c.Floor(k, true)}, [2]int64{30, 99})
}
