package count

import (
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const second = int64(time.Second)

func open(c *Counts, now int64, r Rule) *Key {
	k := &Key{}
	k.Open(c, now, 1, &r)
	return k
}

func someRule(t *rapid.T) Rule {
	return Rule{
		Kind: Kind(rapid.IntRange(0, int(Kinds)-1).Draw(t, "kind")), Limit: rapid.Int64Range(1, 1e12).Draw(t, "limit"),
		Burst: rapid.Int64Range(1, 200).Draw(t, "burst"), Period: time.Duration(rapid.Int64Range(1, 3600).Draw(t, "period") * second),
	}
}

func TestKeyIsAdmittedAtTheReportedTimeAndNotBefore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, r, now := New(100, true, rand.Uint64), someRule(t), second
		for range 40 {
			now += rapid.Int64Range(0, int64(r.Period)/8).Draw(t, "pause")
			n := rapid.Int64Range(1, r.Capacity()).Draw(t, "cost")
			if wait := int64(open(c, now, r).WaitFor(n)); wait > 0 {
				if early := now + wait - 3; wait > 3 && open(c, early, r).Remaining >= n {
					t.Fatalf("%d passes before %v are over", n, time.Duration(wait))
				}
				now += wait
			}
			k := open(c, now, r)
			if k.Remaining < n {
				t.Fatalf("%d is not admitted at the reported time: %d are left", n, k.Remaining)
			}
			k.Take(n, TakeOptions{})
		}
	})
}

func TestANewBucketGivesItsWholeBurstAtOnce(t *testing.T) {
	for _, r := range []Rule{
		{Kind: Bucket, Limit: 100, Burst: 20, Period: time.Minute}, {Kind: Bucket, Limit: 7, Burst: 20, Period: time.Second},
		{Kind: Bucket, Limit: 3, Burst: 1000, Period: time.Hour},
	} {
		c, passed := New(100, true, rand.Uint64), int64(0)
		for k := open(c, second, r); k.Remaining > 0; passed++ {
			k.Take(1, TakeOptions{})
		}
		if passed != r.Burst {
			t.Errorf("%+v: %d passed", r, passed)
		}
	}
}

func TestCopiesInAnyOrderAddUpToWhatAllNodesUsed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := Rule{Kind: Kind(rapid.IntRange(0, 1).Draw(t, "kind")), Limit: 10_000, Period: time.Hour}
		nodes := []*Counts{New(100, true, rand.Uint64), New(100, true, rand.Uint64)}
		var copies []Copy
		var used int64
		for range 20 {
			c, n := rapid.SampledFrom(nodes).Draw(t, "node"), rapid.Int64Range(1, 50).Draw(t, "cost")
			refund := rapid.Int64Range(0, n).Draw(t, "back")
			k := open(c, second, r)
			got, _ := k.Take(n, TakeOptions{})
			k.Refund(got.Tag, refund)
			used += n - refund
			c.Changes(second, 10, func(l Copy) { copies = append(copies, l, l) })
		}
		for _, l := range rapid.Permutation(copies).Draw(t, "order") {
			nodes[0].Merge(second, l, false)
		}
		if got := r.Limit - open(nodes[0], second, r).Remaining; got != used {
			t.Fatalf("%d used, want %d", got, used)
		}
	})
}

func TestACalendarWindowEndsWithItsDayAndCarriesItsDebt(t *testing.T) {
	c, r := New(100, true, rand.Uint64), Rule{Limit: 10, Period: 23 * time.Hour, WindowLeft: time.Minute}
	k := open(c, second, r)
	k.Take(13, TakeOptions{})
	if k.Reset() != time.Minute {
		t.Errorf("the day ends in %v", k.Reset())
	}
	r.WindowLeft = 23 * time.Hour
	if k = open(c, 61*second, r); k.Remaining != 7 || k.Reset() != r.WindowLeft {
		t.Errorf("the next day has %d for %v", k.Remaining, k.Reset())
	}
}

func TestRefundedEstimatesNeverOverflowAShard(t *testing.T) {
	const estimate, cost = MaxLimit / 4, 1000
	c, r := New(100, true, rand.Uint64), Rule{Limit: MaxLimit / 2, Period: time.Hour}
	for i := range int64(100) {
		got, _ := open(c, second, r).Take(estimate, TakeOptions{Exclusive: true})
		open(c, second, r).Refund(got.Tag, estimate-cost)
		if used := r.Limit - open(c, second, r).Remaining; used != (i+1)*cost {
			t.Fatalf("%d calls have used %d", i+1, used)
		}
	}
}
