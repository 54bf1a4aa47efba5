package count

import (
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// reloaded simulates a restart: it returns new counts into which the shards of key 1 were merged in
// random order.
func reloaded(t *rapid.T, c *Counts, now int64) *Counts {
	fresh := New(1000, true, rand.Uint64)
	for _, l := range rapid.Permutation(c.Find(1)).Draw(t, "order") {
		if l.End() > now {
			fresh.Merge(now, CopyOf(now, &l), false)
		}
	}
	return fresh
}

func TestAMinorityGetsExactlyItsFractionWhateverItsRestarts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.Int64Range(1, 200).Draw(t, "limit")
		r := Rule{Kind: Kind(rapid.IntRange(0, int(Kinds)-1).Draw(t, "kind")), Limit: limit, Burst: limit, Period: 30 * 24 * time.Hour}
		all := rapid.IntRange(3, 9).Draw(t, "members")
		some, used := rapid.IntRange(1, (all-1)/2).Draw(t, "live"), rapid.Int64Range(0, limit).Draw(t, "used")
		c, now := New(1000, true, rand.Uint64), second
		if used > 0 {
			open(c, now, r).Take(used, TakeOptions{})
		}
		var passed int64
		for ; ; passed++ {
			now += second / 100
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
				c = reloaded(t, c, now)
			}
			k := open(c, now, r)
			k.Restrict(some, all)
			if k.Remaining < 1 {
				if short := k.WaitFor(1) <= MinorityRetry; short != (used+passed < limit) {
					t.Fatalf("after %d and %d of %d, the wait is %v", used, passed, limit, k.WaitFor(1))
				}
				break
			}
			k.Take(1, TakeOptions{})
		}
		want := (limit - used) * int64(some) / int64(all)
		if used < limit && (r.Kind != Bucket || used == 0) {
			want = max(1, want)
		}
		if rest := open(c, now, r).Remaining; passed != want || rest != limit-used-passed {
			t.Fatalf("%d passed, want %d; the whole cluster has %d left", passed, want, rest)
		}

		c = reloaded(t, c, now)
		c.DeleteMarkers(table.Slots)
		k := open(c, now, r)
		k.Restrict(some, all)
		if k.Remaining < (limit-used-passed)*int64(some)/int64(all) || open(c, now, r).Remaining != limit-used-passed {
			t.Fatalf("a later minority has %d of %d", k.Remaining, open(c, now, r).Remaining)
		}
	})
}

func TestFastBucketOfAMinorityReportsItsExactWait(t *testing.T) {
	c, r := New(100, true, rand.Uint64), Rule{Kind: Bucket, Limit: 100, Burst: 7, Period: time.Second}
	restricted := func(now int64) *Key {
		k := open(c, now, r)
		k.Restrict(2, 5)
		return k
	}
	now, passed := second, 0
	for ; now < 11*second; passed++ {
		if wait := int64(restricted(now).WaitFor(1)); wait > 0 {
			if now += wait; restricted(now-3).Remaining > 0 || restricted(now).Remaining < 1 {
				t.Fatalf("request %d does not fit just after %v", passed, time.Duration(wait))
			}
		}
		restricted(now).Take(1, TakeOptions{})
	}
	if passed < 400 || passed > 404 {
		t.Errorf("%d passed in 10 s, want 40 a second and the burst", passed)
	}
}
