package count

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestFastPathCountsLikeTheSlowPath(t *testing.T) {
	taken := 0
	property := func(t *rapid.T) {
		tag := func() uint64 { return 2 }
		quick, long, r, now := New(100, true, tag), New(100, true, tag), someRule(t), second
		byCalendar := rapid.Bool().Draw(t, "calendar")
		for range 30 {
			now += rapid.Int64Range(0, int64(r.Period)/8).Draw(t, "pause")
			if byCalendar {
				r.WindowLeft = r.Period - time.Duration(now)%r.Period
			}
			n := rapid.Int64Range(1, r.Capacity()).Draw(t, "cost")
			k := open(long, now, r)
			got, _ := k.Take(n, TakeOptions{})
			if l := quick.TakeFast(now, 1, &r, n, r.Capacity()); l == nil {
				open(quick, now, r).Take(n, TakeOptions{})
			} else {
				taken++
				if l.Tag != got.Tag || r.Limit-l.Used() != k.Remaining || l.End()-now != int64(k.Reset()) {
					t.Fatalf("the shard is %+v, with %d left for %v", l, k.Remaining, k.Reset())
				}
			}
			if !slices.Equal(quick.Find(1), long.Find(1)) {
				t.Fatalf("the shards are %v, want %v", quick.Find(1), long.Find(1))
			}
		}
	}
	rapid.Check(t, property)
	// A short random search may never take the fast path, so fixed seeds check that the generator can.
	for seed := range 100 {
		rapid.Custom(func(t *rapid.T) bool { property(t); return true }).Example(seed)
	}
	if taken == 0 {
		t.Error("nothing went the quick way")
	}
}
