package enforce_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/delegation"
)

const u = allocator.Unit

func until(at int64, r allocator.Rate) []delegation.Quota {
	return []delegation.Quota{{Until: at, Rate: r}}
}

func wantShare(t *testing.T, l *enforce.Limiter, now int64, total allocator.Rate, classes ...allocator.Rate) {
	t.Helper()
	got := make([]allocator.Rate, len(classes))
	if sum := l.Schedule().Share(now, got); sum != total || !slices.Equal(got, classes) {
		t.Errorf("own share %v of %v, want %v of %v", got, sum, classes, total)
	}
}

func TestDelegatedRateStaysOutOfLocalBucketsUntilItExpires(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2}, perSecond(100, 50))
	if !l.Schedule().Delegate(sec, 0, "a", until(3*sec, 60*u)) {
		t.Fatal("refused")
	}
	wantShare(t, l, sec, 90*u, 40*u, 50*u)
	l.Schedule().Set(2*sec, perSecond(70, 30))
	wantShare(t, l, 2*sec, 40*u, 10*u, 30*u)
	l.Schedule().Set(2*sec, perSecond(20, 80)) // the other class covers the shortfall
	wantShare(t, l, 2*sec, 40*u, 0, 40*u)
	l.Schedule().Set(3*sec, perSecond(100, 50))
	wantShare(t, l, 3*sec, 150*u, 100*u, 50*u)
	if n := l.Schedule().Short(); n != 0 {
		t.Errorf("%d schedules short", n)
	}
}

func TestExpiredDelegationReturnsOnTheNextCallNotByTheClock(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(100))
	l.Schedule().Delegate(sec, 0, "a", until(2*sec, 60*u))
	wantShare(t, l, 5*sec, 40*u, 40*u)
	l.Schedule().Delegate(5*sec, 0, "a", nil)
	wantShare(t, l, 5*sec, 100*u, 100*u)
}

func TestLapsedReportsAnExpiredDelegation(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2}, perSecond(100, 50))
	if l.Schedule().Lapsed(9 * sec) {
		t.Error("something lapsed though nothing was delegated")
	}
	l.Schedule().Delegable(sec, 0, "a", 2*sec) // a proxy queries the limiter before Lapsed is called
	if !l.Schedule().Delegate(sec, 0, "a", []delegation.Quota{{Until: 2 * sec, Rate: 60 * u}, {Until: 3 * sec, Rate: 10 * u}}) {
		t.Fatal("refused")
	}
	for _, step := range []struct {
		now    int64
		before bool
		total  allocator.Rate // the local share after the schedule was set again
	}{{2*sec - 1, false, 90 * u}, {2 * sec, true, 140 * u}, {3 * sec, true, 150 * u}, {4 * sec, false, 150 * u}} {
		if got := l.Schedule().Lapsed(step.now); got != step.before {
			t.Errorf("lapsed at %d: %v, want %v", step.now, got, step.before)
		}
		l.Schedule().Set(step.now, perSecond(100, 50))
		if l.Schedule().Lapsed(step.now) {
			t.Errorf("lapsed at %d with the schedule set again", step.now)
		}
		if got := l.Schedule().Share(step.now, make([]allocator.Rate, 2)); got != step.total {
			t.Errorf("own share at %d: %v, want %v", step.now, got, step.total)
		}
	}
}

func TestDelegationGrowsOnlyWithinTheGuaranteedSchedule(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2}, nil)
	l.Schedule().Set(sec, []bucket.Step{
		{Until: 3 * sec, Total: 100 * u, Classes: []allocator.Rate{80 * u, 20 * u}},
		{Until: math.MaxInt64, Total: 50 * u, Classes: []allocator.Rate{40 * u, 10 * u}},
	})
	for _, c := range []struct {
		until int64
		want  allocator.Rate
	}{{3 * sec, 80 * u}, {3*sec + 1, 40 * u}} {
		if got := l.Schedule().Delegable(sec, 0, "a", c.until); got != c.want {
			t.Errorf("carvable until %d: %v, want %v", c.until, got, c.want)
		}
		if l.Schedule().Delegate(sec, 0, "a", until(c.until, c.want+1)) {
			t.Errorf("until %d more than %v was delegated", c.until, c.want)
		}
	}
	if !l.Schedule().Delegate(sec, 0, "a", []delegation.Quota{{Until: 3 * sec, Rate: 80 * u}, {Until: 9 * sec, Rate: 40 * u}}) {
		t.Error("what the schedule keeps was refused")
	}
	if got := l.Schedule().Delegable(sec, 0, "b", 2*sec); got != 0 {
		t.Errorf("another proxy may get %v of a rate that is already delegated", got)
	}
	l.Schedule().Set(2*sec, perSecond(10, 90)) // the class's rate falls, but the delegated rate is kept
	if !l.Schedule().Delegate(2*sec, 0, "a", []delegation.Quota{{Until: 3 * sec, Rate: 80 * u}, {Until: 9 * sec, Rate: 40 * u}}) {
		t.Error("what was held was refused")
	}
	if l.Schedule().Delegate(2*sec, 0, "a", []delegation.Quota{{Until: 3 * sec, Rate: 80 * u}, {Until: 9*sec + 1, Rate: 40 * u}}) {
		t.Error("what was held was prolonged beyond the share")
	}
}

func TestCarvableLimitsTheDelegatedRateOfAClass(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2}, nil)
	l.Schedule().Set(sec, []bucket.Step{{Until: math.MaxInt64, Total: 100 * u, Classes: []allocator.Rate{60 * u, 40 * u}, Carvable: []allocator.Rate{10 * u, 90 * u}}})
	if got := []allocator.Rate{l.Schedule().Delegable(sec, 0, "a", 2*sec), l.Schedule().Delegable(sec, 1, "a", 2*sec)}; !slices.Equal(got, []allocator.Rate{10 * u, 90 * u}) {
		t.Errorf("carvable %v", got)
	}
	l.Schedule().Delegate(sec, 1, "a", until(2*sec, 90*u))
	wantShare(t, l, sec, 10*u, 10*u, 0)
}

func TestNoDelegationGrowsWhilePinned(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(100))
	l.Schedule().Delegable(sec, 0, "a", 2*sec)
	l.Schedule().Delegate(sec, 0, "a", until(2*sec, 10*u))
	if got := l.Schedule().Pin(sec); got != 10*u {
		t.Errorf("pinned with %v delegated", got)
	}
	if l.Schedule().Delegate(sec, 0, "a", until(2*sec, 11*u)) || !l.Schedule().Delegate(sec, 0, "a", until(2*sec, 9*u)) {
		t.Error("pinned, it grew or could not shrink")
	}
	l.Schedule().Unpin()
	if !l.Schedule().Delegate(sec, 0, "a", until(2*sec, 11*u)) {
		t.Error("not pinned any more, it did not grow")
	}
	l.Schedule().Pin(sec)
	l.Schedule().Set(sec, perSecond(100))
	if !l.Schedule().Delegate(sec, 0, "a", until(2*sec, 12*u)) {
		t.Error("after the next schedule it did not grow")
	}
}

func TestBadProfilesChangeNothing(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(100))
	long := make([]delegation.Quota, delegation.QuotasMax+1)
	for i := range long {
		long[i] = delegation.Quota{Until: sec * int64(10+i), Rate: allocator.Rate(1000 - i)}
	}
	for name, p := range map[string][]delegation.Quota{
		"negative": until(2*sec, -1), "too high": until(2*sec, bucket.MaxRate+1), "rising": {{Until: 2 * sec, Rate: u}, {Until: 3 * sec, Rate: 2 * u}},
		"backwards": {{Until: 3 * sec, Rate: 2 * u}, {Until: 2 * sec, Rate: u}}, "too long": long,
	} {
		if l.Schedule().Delegate(sec, 0, "a", p) {
			t.Errorf("%s: accepted", name)
		}
	}
	if l.Schedule().Delegate(sec, 1, "a", nil) || l.Schedule().Delegate(sec, -1, "a", nil) || l.Schedule().Delegable(sec, 7, "a", 2*sec) != 0 {
		t.Error("there is no such class")
	}
	wantShare(t, l, sec, 100*u, 100*u)
}

func TestSuccessorSubtractsDelegatedRatesFromClassesAndTotal(t *testing.T) {
	old := limiter(enforce.LimiterConfig{Classes: 2}, perSecond(100, 50))
	old.Schedule().Delegate(sec, 0, "a", until(3*sec, 60*u))
	old.Schedule().Delegate(sec, 1, "a", until(3*sec, 20*u))
	l := old.Succeed(2*sec, enforce.LimiterConfig{Classes: 2}, []int{-1, 0}, perSecond(50, 100))
	// Class 1 was class 0; the 20/s delegated to the other proxy belong to a removed class.
	wantShare(t, l, 2*sec, 70*u, 50*u, 20*u)
	if old.Schedule().Delegable(2*sec, 0, "a", 3*sec) != 0 || old.Schedule().Delegate(2*sec, 0, "a", until(3*sec, 61*u)) {
		t.Error("the predecessor can still delegate")
	}
	wantShare(t, old, 2*sec, 0, 0, 0)
	next := l.Succeed(2*sec, enforce.LimiterConfig{Classes: 2}, []int{-1, 1}, perSecond(50, 100))
	wantShare(t, next, 2*sec, 70*u, 50*u, 20*u)
	next.Schedule().Set(3*sec, perSecond(50, 100))
	wantShare(t, next, 3*sec, 150*u, 50*u, 100*u)
}

func TestRateDelegatedByAPreviousIncarnationIsReserved(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, sec)
	l.Schedule().Reserve(sec, 80*u, 3*sec)
	l.Schedule().Set(sec, perSecond(100))
	wantShare(t, l, sec, 20*u, 20*u)
	l.Schedule().Set(sec, perSecond(50))
	wantShare(t, l, sec, 0, 0)
	l.Schedule().Set(3*sec, perSecond(50))
	wantShare(t, l, 3*sec, 50*u, 50*u)
	if l.Schedule().Short() != 0 {
		t.Error("counted as short")
	}
}

func TestReportedDemandCountsAndIsBounded(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(1))
	l.Report(0, 5, 7)
	l.Report(0, -100, math.MinInt64)
	l.Report(3, 1, 1)
	var c [1]enforce.Counts
	l.Counts(c[:])
	if c[0].Offered != 12 || c[0].Admitted != 5 || c[0].Refused != 7 {
		t.Errorf("%+v", c[0])
	}
	l.Report(0, math.MaxInt64, 0)
	l.Counts(c[:])
	if c[0].Admitted != 5+1<<40 {
		t.Errorf("a report of %d was taken", c[0].Admitted)
	}
}

// The model tracks delegated rates independently of the limiter: each remains valid until it
// expires.
func TestDelegatedAndLocalRatesNeverExceedTheTotal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const classes = 3
		now := sec
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: classes}, now)
		promised := map[string][]delegation.Quota{} // by class and proxy
		sum := func(at int64) (s allocator.Rate) {
			for _, p := range promised {
				s += rateAt(p, at)
			}
			return s
		}
		var totals []bucket.Step
		schedule := func() {
			// Like the node, never set a total below the delegated rate.
			totals = totals[:0]
			at, rate := now, rapid.Int64Range(0, 1000).Draw(t, "total")
			for range rapid.IntRange(0, 2).Draw(t, "leases") {
				end := at + rapid.Int64Range(1, 2*sec).Draw(t, "lease")
				totals = append(totals, bucket.Step{Until: end, Total: max(allocator.Rate(rate)*u, sum(at))})
				at, rate = end, rapid.Int64Range(0, rate).Draw(t, "less")
			}
			totals = append(totals, bucket.Step{Until: math.MaxInt64, Total: max(allocator.Rate(rate)*u, sum(at))})
			for i := range totals {
				totals[i].Classes = splitRandomly(t, totals[i].Total, classes)
				if rapid.Bool().Draw(t, "other") {
					totals[i].Carvable = splitRandomly(t, totals[i].Total, classes)
				}
			}
			l.Schedule().Set(now, totals)
		}
		schedule()
		for range rapid.IntRange(1, 60).Draw(t, "moves") {
			now += rapid.Int64Range(0, sec/2).Draw(t, "gap")
			k := rapid.IntRange(0, classes-1).Draw(t, "class")
			who := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "who")
			key := fmt.Sprint(k, who)
			switch rapid.IntRange(0, 3).Draw(t, "move") {
			case 0:
				schedule()
			case 1:
				from := rapid.Permutation([]int{0, 1, 2}).Draw(t, "from")
				moved := map[string][]delegation.Quota{}
				for i, old := range from {
					moved[fmt.Sprint(i, "a")], moved[fmt.Sprint(i, "b")] = promised[fmt.Sprint(old, "a")], promised[fmt.Sprint(old, "b")]
				}
				promised = moved
				l = l.Succeed(now, enforce.LimiterConfig{Classes: classes}, from, totals)
			default:
				end := now + rapid.Int64Range(1, 3*sec).Draw(t, "hold")
				maximum := l.Schedule().Delegable(now, k, who, end)
				rate := maximum
				if rapid.Bool().Draw(t, "any") {
					rate = allocator.Rate(rapid.Int64Range(0, 1200).Draw(t, "rate")) * u
				}
				p := promise(promised[key], now, delegation.Quota{Until: end, Rate: rate})
				if l.Schedule().Delegate(now, k, who, p) {
					promised[key] = p
				} else if rate <= maximum {
					t.Fatalf("%v was carvable until %d, and was refused", maximum, end)
				}
			}
			own := make([]allocator.Rate, classes)
			total := l.Schedule().Share(now, own)
			if in := rateOf(totals, now); total+sum(now) > in {
				t.Fatalf("own %v and promised %v exceed %v", total, sum(now), in)
			}
			var all allocator.Rate
			for _, r := range own {
				all += r
			}
			if all+sum(now) > rateOf(totals, now) {
				t.Fatalf("own classes %v and promised %v exceed %v", own, sum(now), rateOf(totals, now))
			}
			if l.Schedule().Short() != 0 {
				t.Fatal("short")
			}
		}
	})
}

func rateAt(p []delegation.Quota, at int64) allocator.Rate {
	for _, h := range p {
		if at < h.Until {
			return h.Rate
		}
	}
	return 0
}

func rateOf(steps []bucket.Step, at int64) allocator.Rate {
	for _, s := range steps {
		if at < s.Until {
			return s.Total
		}
	}
	return 0
}

// promise returns the unexpired part of profile p with the hold h merged in.
func promise(p []delegation.Quota, now int64, h delegation.Quota) (out []delegation.Quota) {
	for _, x := range p {
		if x.Until > now && x.Rate > h.Rate {
			if x.Until >= h.Until {
				return append(out, after(p, x)...)
			}
			out = append(out, x)
		}
	}
	rest := slices.DeleteFunc(slices.Clone(p), func(x delegation.Quota) bool { return x.Until <= h.Until || x.Rate >= h.Rate })
	if h.Rate > 0 {
		out = append(out, h)
	}
	return append(out, rest...)
}

func after(p []delegation.Quota, from delegation.Quota) []delegation.Quota {
	return p[slices.Index(p, from):]
}

func splitRandomly(t *rapid.T, total allocator.Rate, n int) []allocator.Rate {
	out := make([]allocator.Rate, n)
	for k := range out {
		out[k] = allocator.Rate(rapid.Int64Range(0, int64(total)).Draw(t, "part"))
		total -= out[k]
	}
	return out
}

// Goroutines decide while part of the share is repeatedly delegated and returned. Their admissions
// plus the delegated rate must not exceed the total.
func TestConcurrentDecisionsGainNothingFromDelegation(t *testing.T) {
	const limit = 20_000
	burst := 50 * time.Millisecond
	l := limiter(enforce.LimiterConfig{Classes: 1, Burst: burst}, perSecond(limit))
	var clock, admitted atomic.Int64
	clock.Store(sec)
	var carved float64 // unit-seconds
	var crowd sync.WaitGroup
	for g := range 4 {
		crowd.Go(func() {
			rng := rand.New(rand.NewPCG(3, uint64(g)))
			var had allocator.Rate
			var since int64
			for i := range 20_000 {
				now := clock.Add(5000)
				if l.Decide(now, 0, 1).OK {
					admitted.Add(1)
				}
				if g == 0 && i%100 == 0 {
					now = clock.Load()
					carved += float64(had) / 1e6 * float64(now-since) / 1e9
					want := allocator.Rate(rng.IntN(limit+1)) * u
					if !l.Schedule().Delegate(now, 0, "a", until(now+sec, want)) {
						want = had
					}
					// The other goroutines keep deciding during the Delegate call. For that time,
					// count only the lower of the old and new rates as delegated.
					since = clock.Load()
					carved += float64(min(had, want)) / 1e6 * float64(since-now) / 1e9
					had = want
				}
			}
		})
	}
	crowd.Wait()
	took := float64(clock.Load()-sec) / 1e9
	maximum := took*limit - carved + limit*burst.Seconds() + 1
	if got := float64(admitted.Load()); got > maximum || got < maximum/4 {
		t.Errorf("%.0f admitted and %.0f delegated of %.0f in %.3fs", got, carved, took*limit, took)
	}
}

// yield lets other goroutines run, zero to two times at random.
func yield(rng *rand.Rand) {
	for range rng.IntN(3) {
		runtime.Gosched()
	}
}

func TestPinnedScheduleNeverFallsBelowTheDelegatedRate(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(1000))
	l.Schedule().Delegable(sec, 0, "a", sec) // turns delegation on
	var clock, grown atomic.Int64
	clock.Store(sec)
	var both sync.WaitGroup
	both.Go(func() {
		rng := rand.New(rand.NewPCG(4, 1))
		for range 5000 {
			now := clock.Add(int64(time.Millisecond))
			minimum := l.Schedule().Pin(now)
			runtime.Gosched()
			l.Schedule().Set(now, perSecond(max(int64(minimum/u)+1, rng.Int64N(1000))))
			yield(rng) // otherwise the other goroutine runs in lockstep, only while this one holds the pin
		}
	})
	both.Go(func() {
		rng := rand.New(rand.NewPCG(4, 2))
		for range 5000 {
			yield(rng)
			now := clock.Load()
			end := now + rng.Int64N(sec)
			if maximum := l.Schedule().Delegable(now, 0, "a", end); l.Schedule().Delegate(now, 0, "a", until(end, maximum)) {
				grown.Add(1)
			}
		}
	})
	both.Wait()
	if n := l.Schedule().Short(); n != 0 {
		t.Errorf("%d schedules below the delegated rate", n)
	}
	if grown.Load() == 0 {
		t.Error("nothing was delegated")
	}
}
