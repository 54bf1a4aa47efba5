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

func TestASideGetsExactlyItsPartWhateverItsRestarts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.Int64Range(1, 200).Draw(t, "limit")
		r := Rule{Kind: rapid.SampledFrom([]Kind{Window, Sliding}).Draw(t, "kind"), Limit: limit, Burst: limit, Period: 30 * 24 * time.Hour}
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
			restrict(k, some, all)
			if k.Remaining < 1 {
				if short := k.WaitFor(1) <= SideRetry; short != (used+passed < limit) {
					t.Fatalf("after %d and %d of %d, the wait is %v", used, passed, limit, k.WaitFor(1))
				}
				break
			}
			k.Take(1, TakeOptions{})
		}
		want := (limit - used) * int64(some) / int64(all)
		if rest := open(c, now, r).Remaining; passed != want || rest != limit-used-passed {
			t.Fatalf("%d passed, want %d; the whole cluster has %d left", passed, want, rest)
		}

		c = reloaded(t, c, now)
		c.DeleteMarkers(table.Slots)
		k := open(c, now, r)
		restrict(k, some, all)
		if k.Remaining < (limit-used-passed)*int64(some)/int64(all) || open(c, now, r).Remaining != limit-used-passed {
			t.Fatalf("a later minority has %d of %d", k.Remaining, open(c, now, r).Remaining)
		}
	})
}

// restrict gives a key to some of all members, which have its count.
func restrict(k *Key, some, all int) {
	k.Restrict(Side{Part: int64(some) * Whole / int64(all)}, k.rule.Capacity())
}

func TestThePartsOfAllSidesAddUpToAtMostTheWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.Int64Range(0, 700), rapid.Int64Range(0, MaxLimit)).Draw(t, "units")
		sizes := rapid.SliceOfN(rapid.Int64Range(1, 9), 2, 30).Draw(t, "sides")
		var members, before, sum int64
		for _, size := range sizes {
			members += size
		}
		for i, size := range sizes {
			side := Side{Part: (before+size)*Whole/members - before*Whole/members}
			side.RoundsUp = i == 0 && 2*size >= members
			before += size
			sum += side.Of(n)
			if exact := n * size / members; n <= 200 && side.Of(n) < exact {
				t.Fatalf("%d of %d members get %d of %d units", size, members, side.Of(n), n)
			}
		}
		if sum > n {
			t.Fatalf("the sides get %d of %d units", sum, n)
		}
	})
}

func TestTheMajorityGetsTheUnitsThatCannotBeDivided(t *testing.T) {
	majority, minority := Side{Part: 666_667, RoundsUp: true}, Side{Part: 333_333}
	for n, want := range map[int64][2]int64{1: {1, 0}, 5: {4, 1}, 30: {20, 10}} {
		equal(t, "the parts", [2]int64{majority.Of(n), minority.Of(n)}, want)
	}
}
