package count

import (
	"fmt"
	"testing"
	"time"
)

func TestARuleIsValidOnlyWithinItsBounds(t *testing.T) {
	for name, tt := range map[string]struct{ valid, invalid Rule }{
		"kind":              {Rule{Kind: Sliding, Limit: 1, Period: 1}, Rule{Kind: Kinds, Limit: 1, Period: 1}},
		"lowest limit":      {Rule{Limit: 1, Period: 1}, Rule{Period: 1}},
		"highest limit":     {Rule{Limit: MaxLimit, Period: 1}, Rule{Limit: MaxLimit + 1, Period: 1}},
		"shortest period":   {Rule{Limit: 1, Period: 1}, Rule{Limit: 1}},
		"longest period":    {Rule{Limit: 1, Period: MaxPeriod}, Rule{Limit: 1, Period: MaxPeriod + 1}},
		"shortest rest":     {Rule{Limit: 1, Period: 1, WindowLeft: 1}, Rule{Limit: 1, Period: 1, WindowLeft: -1}},
		"longest rest":      {Rule{Limit: 1, Period: 1, WindowLeft: MaxPeriod}, Rule{Limit: 1, Period: 1, WindowLeft: MaxPeriod + 1}},
		"lowest total":      {Rule{Limit: 1, Period: 1, Burst: 1}, Rule{Limit: 1, Period: 1, Burst: -1}},
		"lowest burst":      {hourlyBucket(1), Rule{Kind: Bucket, Limit: 1, Period: 1}},
		"highest burst":     {hourlyBucket(MaxLimit), Rule{Kind: Bucket, Limit: 1, Period: 1, Burst: MaxLimit + 1}},
		"a strict bucket":   {Rule{Kind: Bucket, Strict: true, Limit: 1, Burst: 1, Period: 1}.Counted(), Rule{Kind: Bucket, Strict: true, Limit: 1, Burst: 1, Period: 1}},
		"the kind of a sum": {Rule{Sum: true, Limit: 1, Period: 1}, Rule{Sum: true, Kind: Sliding, Limit: 1, Period: 1}},
		"a strict sum":      {Rule{Strict: true, Limit: 1, Period: 1}, Rule{Sum: true, Strict: true, Limit: 1, Period: 1}},
	} {
		equal(t, name, [2]bool{tt.valid.Valid(), tt.invalid.Valid()}, [2]bool{true, false})
	}
}

func TestOnlyAStrictBucketIsCountedAsASlidingWindowOfTheSameRate(t *testing.T) {
	r := Rule{Kind: Bucket, Strict: true, Limit: 60, Burst: 10, Period: time.Minute}
	equal(t, "a strict bucket", r.Counted(), Rule{Kind: Sliding, Strict: true, Limit: 10, Period: 10*time.Second + 1})
	for _, r := range []Rule{hourlyBucket(5), {Strict: true, Limit: 5, Period: time.Hour}} {
		equal(t, "another rule", r.Counted(), r)
	}
}

func TestOnlyALimitOfACalendarMonthIsInvoiced(t *testing.T) {
	for r, want := range map[Rule]bool{
		{Limit: 1, Period: 28 * day, WindowLeft: 1}:                true,
		{Limit: 1, Period: 28 * day}:                               false,
		{Limit: 1, Period: day, WindowLeft: 1}:                     false,
		{Limit: 1, Period: 28 * day, WindowLeft: 1, Sum: true}:     false,
		{Limit: 1, Period: 28 * day, WindowLeft: 1, Kind: Sliding}: false,
	} {
		equal(t, fmt.Sprintf("%+v", r), r.Monthly(), want)
	}
	window, bucket := Rule{Burst: 7}, hourlyBucket(7)
	equal(t, "the totals of a window and of a bucket", [2]int64{window.Total(), bucket.Total()}, [2]int64{7, 0})
}

func TestAUnitCountsForTheLifetimeOfItsRuleAtMost(t *testing.T) {
	for _, r := range []Rule{hourly(100), monthly(100), {Kind: Sliding, Limit: 100, Period: time.Hour}, {Kind: Bucket, Limit: 100, Burst: 10, Period: time.Hour}} {
		n, lifetime := newNode(1), int64(r.Lifetime())
		n.take(second, r, r.Capacity())
		r.WindowLeft = 0
		equal(t, "counts well before its end", n.used(second+lifetime*8/10, r) > 0, true)
		equal(t, "used at its end", n.used(second+lifetime, r), 0)
	}
}

func TestASumCountsBeyondItsLimit(t *testing.T) {
	n, r := newNode(1), Rule{Sum: true, Limit: 10, Period: time.Hour}
	for _, tt := range []struct {
		units, headroom int64
		halfSpent       bool
	}{{5, 5, false}, {1, 4, true}, {20, -16, true}} {
		n.take(second, r, tt.units)
		k := open(n.Counts, second, r)
		equal(t, "headroom", r.Headroom(k.Remaining), tt.headroom)
		equal(t, "half spent", r.HalfSpent(k.Remaining), tt.halfSpent)
	}
	equal(t, "used in the next window", n.used(second+hour, r), 0)
}

func TestAFractionOfARuleHasAtLeastOneUnit(t *testing.T) {
	equal(t, "of a large bucket", hourlyBucket(100).Fraction(2, 5), hourlyBucket(40))
	equal(t, "of a small bucket", hourlyBucket(1).Fraction(2, 5), hourlyBucket(1))
	equal(t, "of a window", hourly(1).Fraction(2, 5), hourly(1))
}
