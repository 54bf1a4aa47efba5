package enforce_test

import (
	"math"
	"reflect"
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
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
)

// pair is two budgets of two classes each. The reference model of DecideAll is a second pair. That
// model is rebuilt for every call by replaying only the admitted work, and decides one charge at a
// time.
type pair [2]*enforce.Limiter

func newPair(revocable, shadow bool) (p pair) {
	for i := range p {
		p[i] = enforce.NewLimiter(enforce.LimiterConfig{
			Classes: 2, Revocable: revocable, Shadow: shadow && i == 1,
			Tenants: []enforce.TenantConfig{{}, {Share: 400_000, Keys: 10}},
		}, 0)
		// The model and the real pair would create a tenant's bucket in different calls. Create the
		// tenants up front, since their initial tokens are not under test.
		for _, key := range []uint64{7, 9} {
			var who tenant.Tenant
			p[i].Tenants(1).Find(&who, &enforce.Request{Class: 1, Cost: 1, Tenant: key}, false)
			who.Take(0)
		}
	}
	return p
}

func steady(total int64) []bucket.Step {
	r := allocator.Rate(total) * allocator.Unit
	return []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r * 2 / 3, r - r*2/3}}}
}

// sequence decides the charges one at a time on p, so that each sees the tokens left by the earlier
// ones, and reports whether all pass.
func (p pair) sequence(now int64, charges []enforce.Ticket, at []int) (verdicts []enforce.Verdict, ok bool) {
	ok = true
	for i, c := range charges {
		v := p[at[i]].DecideRequest(now, &c.Request, nil)
		if c.Peek {
			refund(p[at[i]], c.Request, v)
		}
		verdicts, ok = append(verdicts, v), ok && v.OK
	}
	return verdicts, ok
}

// tokens returns the content of all buckets at now, in micro-units.
func (p pair) tokens(now int64) (w [2][3]int64) {
	for i, l := range p {
		for b := range w[i] {
			w[i][b] = l.Buckets().At(now).Tokens(b - 1)
		}
	}
	return w
}

// spent returns the raw spent-credit counters of all buckets.
func (p pair) spent(now int64) (w [2][3]uint64) {
	for i, l := range p {
		l.Buckets().At(now)
		for b := range w[i] { // the counters are private, so read them by reflection
			w[i][b] = reflect.ValueOf(l.Buckets()).Elem().FieldByName("spent").Index(b).FieldByName("used").FieldByName("v").Uint()
		}
	}
	return w
}

func drawCall(t *rapid.T, p pair) (charges []enforce.Ticket, at []int) {
	for n := rapid.IntRange(1, 5).Draw(t, "charges"); n > 0; n-- {
		i := rapid.IntRange(0, 1).Draw(t, "budget")
		at = append(at, i)
		charges = append(charges, enforce.Ticket{
			Limiter: p[i], Peek: rapid.IntRange(0, 4).Draw(t, "peek") == 0,
			Request: enforce.Request{
				Class: rapid.IntRange(0, 2).Draw(t, "class"), Tenant: rapid.SampledFrom([]uint64{0, 0, 7, 9}).Draw(t, "tenant"),
				Cost: rapid.SampledFrom([]int64{1, 1, 1, 2, 5, 40, 0, enforce.MaxCost, enforce.MaxCost + 1}).Draw(t, "cost"),
			},
		})
	}
	return charges, at
}

func TestDecideAllMatchesSequentialChargesOrTakesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		revocable, shadow := rapid.Bool().Draw(t, "revocable"), rapid.Bool().Draw(t, "shadow")
		real := newPair(revocable, shadow)
		now := int64(1)
		var history []func(pair)
		past := func() pair {
			p := newPair(revocable, shadow)
			for _, f := range history {
				f(p)
			}
			return p
		}
		do := func(f func(pair)) {
			f(real)
			history = append(history, f)
		}
		var undo []func(pair)
		do(func(p pair) {
			for _, l := range p {
				l.Schedule().Set(1, steady(12))
			}
		})
		for range 30 {
			switch rapid.SampledFrom([]string{"call", "call", "call", "wait", "set", "refund"}).Draw(t, "step") {
			case "wait":
				now += rapid.Int64Range(0, 2e9).Draw(t, "dt")
			case "set":
				at, i := now, rapid.IntRange(0, 1).Draw(t, "budget")
				steps := steady(rapid.SampledFrom([]int64{0, 1, 6, 30}).Draw(t, "total"))
				steps[0].Total -= steps[0].Total * allocator.Rate(rapid.IntRange(0, 2).Draw(t, "short")) / 3
				do(func(p pair) { p[i].Schedule().Set(at, steps) })
			case "refund":
				if len(undo) > 0 {
					do(undo[len(undo)-1])
					undo = undo[:len(undo)-1]
				}
			case "call":
				charges, at := drawCall(t, real)
				model, before := past(), past()
				want, wantOK := model.sequence(now, charges, at)
				spent := real.spent(now)
				ok := enforce.DecideAll(now, charges)
				got := verdictsOf(charges)
				if ok != wantOK {
					t.Fatalf("%+v: call passes: %v, want %v (%+v, model %+v)", charges, ok, wantOK, got, want)
				}
				checkVerdicts(t, got, want, charges, wantOK)
				if !wantOK && len(charges) > 1 && real.spent(now) != spent {
					t.Fatalf("%+v refused, and words changed", charges)
				}
				if wantOK {
					when := now
					history = append(history, func(p pair) { p.sequence(when, charges, at) })
					undo = append(undo, func(p pair) {
						cs := slices.Clone(charges)
						for i := range cs {
							cs[i] = *restored(p[at[i]], cs[i].Request, got[i])
							cs[i].Peek = charges[i].Peek
						}
						enforce.RefundAll(cs)
					})
					before = model
				}
				if g, w := real.tokens(now), before.tokens(now); g != w {
					t.Fatalf("after %+v (passes: %v) buckets hold %v, want %v", charges, wantOK, g, w)
				}
			}
		}
	})
}

func refusedBy(why cause.Cause) enforce.Verdict {
	return enforce.Verdict{Reason: enforce.Reason(why.Reason()), From: -1, Cause: why}
}

func verdictsOf(ts []enforce.Ticket) (verdicts []enforce.Verdict) {
	for i := range ts {
		verdicts = append(verdicts, ts[i].Verdict())
	}
	return verdicts
}

func checkVerdicts(t *rapid.T, got, want []enforce.Verdict, charges []enforce.Ticket, ok bool) {
	for i, w := range want {
		if !ok && w.OK && !charges[i].Peek {
			w = refusedBy(cause.Sibling)
		}
		if got[i] != w {
			t.Fatalf("charge %d of %+v: %+v, want %+v", i, charges, got[i], w)
		}
	}
}

func TestPeekKeepsTheLendersHalfInTheBudgetBucket(t *testing.T) {
	p := newPair(true, false)
	r := allocator.Unit
	p[0].Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 8 * r, Classes: []allocator.Rate{0, 10 * r}}})
	now := 2 * int64(time.Second)
	for cost, want := range map[int64]enforce.Verdict{3: {OK: true, From: 1}, 4: refusedBy(cause.Budget), 6: refusedBy(cause.NoShare)} {
		req := enforce.Request{Cost: cost}
		if got := peek(p[0], now, req); got != want {
			t.Errorf("peek of %d: %+v, want %+v", cost, got, want)
		}
		if got := p[0].DecideRequest(now, &req, nil); got != want {
			t.Errorf("decision of %d: %+v, want %+v", cost, got, want)
		}
		refund(p[0], req, want)
	}
}

func TestEveryChargeCountsAsDemandOnceRegardlessOfOutcome(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newPair(rapid.Bool().Draw(t, "revocable"), rapid.Bool().Draw(t, "shadow"))
		var want [2][2]int64
		for i, l := range p {
			l.Schedule().Set(0, steady(int64(3+20*i)))
		}
		for now := int64(0); now < 20e9; now += 1e9 {
			charges, at := drawCall(t, p)
			for i := range charges {
				r := &charges[i].Request
				r.Tenant = 0
				if !charges[i].Peek && r.Class < 2 && r.Cost > 0 {
					r.Cost = min(r.Cost, 40)
					want[at[i]][r.Class] += r.Cost
				}
			}
			enforce.DecideAll(now, charges)
		}
		for i, l := range p {
			var c [2]enforce.Counts
			l.Counts(c[:])
			for k := range c {
				if c[k].Offered != want[i][k] || c[k].Offered != c[k].Admitted+c[k].Refused {
					t.Errorf("budget %d class %d: %+v, want %d offered", i, k, c[k], want[i][k])
				}
			}
		}
	})
}

func TestARepeatedCallOfOneClientIsDemandOnceInEveryClass(t *testing.T) {
	p := newPair(false, false)
	p[0].Schedule().Set(0, steady(300))
	p[1].Schedule().Set(0, steady(0))
	charges := []enforce.Ticket{
		{Limiter: p[0], Request: enforce.Request{Cost: 3, Client: 77}},
		{Limiter: p[1], Request: enforce.Request{Cost: 1, Client: 77}},
	}
	now := int64(time.Second)
	for range 5 {
		enforce.DecideAll(now, charges)
	}
	var c [2]enforce.Counts
	p[0].Counts(c[:])
	if want := (enforce.Counts{Offered: 3, Refused: 15, Retries: 12}); c[0] != want {
		t.Errorf("sibling: %+v, want %+v", c[0], want)
	}
	p[1].Schedule().Set(now, steady(300))
	now += int64(time.Second)
	enforce.DecideAll(now, charges)
	p[0].Counts(c[:])
	if want := (enforce.Counts{Offered: 3, Admitted: 3, Refused: 15, Retries: 15}); c[0] != want {
		t.Errorf("sibling, admitted at last: %+v, want %+v", c[0], want)
	}
}

func TestPeekTakesAndCountsNothing(t *testing.T) {
	p := newPair(true, false)
	p[0].Schedule().Set(0, steady(30))
	now := 2 * int64(time.Second)
	p[0].Decide(now, 0, 5)
	words := p.tokens(now)
	for _, tc := range []struct {
		r    enforce.Request
		want enforce.Verdict
	}{
		{enforce.Request{Cost: 15}, enforce.Verdict{OK: true}},
		{enforce.Request{Cost: 16}, refusedBy(cause.Class)},
		{enforce.Request{Cost: 41}, refusedBy(cause.TooLarge)},
		{enforce.Request{Class: 1, Cost: 5, Tenant: 2}, refusedBy(cause.TooLargeForTenant)},
		{enforce.Request{Class: 5, Cost: 1}, refusedBy(cause.UnknownClass)},
		{enforce.Request{}, refusedBy(cause.BadCost)},
	} {
		if got := peek(p[0], now, tc.r); got != tc.want {
			t.Errorf("%+v: %+v, want %+v", tc.r, got, tc.want)
		}
	}
	if p.tokens(now) != words {
		t.Error("peeks took something")
	}
	var c [2]enforce.Counts
	p[0].Counts(c[:])
	if c[0] != (enforce.Counts{Offered: 5, Admitted: 5}) || c[1] != (enforce.Counts{}) {
		t.Errorf("peeks count: %+v", c)
	}
}

// Calls that charge class 0 at ten times its limit, and also charge class 1, must not reduce the
// admissions of class 1's own requests.
func TestAClassAtTenTimesItsLimitTakesNothingFromItsSibling(t *testing.T) {
	run := func(flood bool) (admitted int64) {
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 0)
		r := 100 * allocator.Unit
		l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 2 * r, Classes: []allocator.Rate{r, r}}})
		x := []enforce.Ticket{{Limiter: l, Request: enforce.Request{Class: 1, Cost: 1}}, {Limiter: l, Request: enforce.Request{Class: 0, Cost: 10}}}
		for ms := range int64(60_000) { // a thousand calls per second are ten times the limit of class 0
			now := ms * 1e6
			if flood {
				enforce.DecideAll(now, x)
			}
			if ms%12 == 0 && l.Decide(now, 1, 1).OK { // 83 per second
				admitted++
			}
		}
		return admitted
	}
	alone, beside := run(false), run(true)
	if beside*100 < alone*98 {
		t.Errorf("class 1 admits %d beside the flood, %d without", beside, alone)
	}
}

func TestCallsOfManyGoroutinesTakeWhatTheyAreGrantedAndNoMore(t *testing.T) {
	p := newPair(false, false)
	for _, l := range p {
		l.Schedule().Set(0, steady(3000))
	}
	now := int64(time.Second)
	var passed atomic.Int64
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			charges := []enforce.Ticket{
				{Limiter: p[g%2], Request: enforce.Request{Class: 0, Cost: 1}},
				{Limiter: p[1-g%2], Request: enforce.Request{Class: 0, Cost: 1}},
			}
			for range 2000 {
				if enforce.DecideAll(now, charges) {
					passed.Add(1)
				}
			}
		})
	}
	wg.Wait()
	if got := passed.Load(); got > 2000 || got < 1990 {
		t.Errorf("%d calls pass, want the bucket's 2000, or a few less where calls met", got)
	}
	for i, l := range p {
		if left := l.Quota(now, 0).Tokens; left != 2000-passed.Load() {
			t.Errorf("budget %d: %d tokens left after %d calls of 2000", i, left, passed.Load())
		}
	}
}

func TestACallCanUseTokensLeasedToOtherCores(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 0)
	r := 1e9 * allocator.Unit
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 2 * r, Classes: []allocator.Rate{r, r}}})
	now := 2 * int64(time.Second)
	const spent, rest = 5000, 1e9 - 1e9/64 - 5000 // a bucket shrinks by 1/64 while it has per-core leases
	for range spent {
		l.Decide(now, 0, 1)
	}
	if runtime.GOMAXPROCS(0) > 1 && l.Buckets().At(now).Size(0) == int64(r) {
		t.Error("no leases began: this test is for nothing")
	}
	all := enforce.Request{Class: 0, Cost: rest}
	if v := peek(l, now, all); !v.OK {
		t.Errorf("peek: %+v", v)
	}
	for range spent {
		l.Decide(now, 1, 1)
	}
	call := []enforce.Ticket{{Limiter: l, Request: all}, {Limiter: l, Request: enforce.Request{Class: 1, Cost: rest}}}
	if !enforce.DecideAll(now, call) {
		t.Errorf("a call for all remaining tokens: %+v", verdictsOf(call))
	}
}

func BenchmarkDecideAll(b *testing.B) {
	p := newPair(false, false)
	for _, l := range p {
		l.Schedule().Set(0, steady(1e9))
	}
	charges := []enforce.Ticket{{Limiter: p[0], Request: enforce.Request{Class: 0, Cost: 1}}, {Limiter: p[1], Request: enforce.Request{Class: 0, Cost: 1}}}
	b.ReportAllocs()
	now := int64(0)
	for b.Loop() {
		now += 1000
		enforce.DecideAll(now, charges)
	}
}
