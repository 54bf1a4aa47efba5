package bucket

import (
	"cmp"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/sim/bound"
)

// kilo is a rate of 1000 units per second. The tests use multiples of it, which are whole
// micro-units per nanosecond, so that nothing is rounded.
const kilo = 1000 * allocator.Unit

func sharesOf(rates ...int64) []Step {
	st := Step{Until: math.MaxInt64}
	for _, r := range rates {
		st.Classes = append(st.Classes, allocator.Rate(r)*kilo)
		st.Total += allocator.Rate(r) * kilo
	}
	return []Step{st}
}

// leaseNow starts per-core leases for a class, as leaseIfBusy does for a busy core.
func (g *Group) leaseNow(now int64, class int) {
	g.setting.Lock()
	defer g.setting.Unlock()
	g.changeLeases(now, 1<<class, 0)
}

func newGroup(cfg Config, now int64) *Group {
	cfg.Burst, cfg.Largest = cmp.Or(cfg.Burst, time.Second), max(cfg.Largest, 1)
	return New(cfg, now)
}

func (g *Group) set(now int64, steps []Step) { g.SetSchedule(now, Clean(now, steps, g.classes)) }

func (g *Group) succeed(now int64, cfg Config) *Group {
	next := newGroup(cfg, now)
	next.Inherit(g.Retire(now), []int{0}, Clean(now, sharesOf(1000), 1))
	return next
}

type verdict struct {
	OK   bool
	why  cause.Cause
	From int
}

func (g *Group) decideOn(c *Stripe, now int64, class int, cost int64) verdict {
	from, why := g.Take(c, now, class, cost)
	return verdict{why == cause.None, why, from}
}

func (g *Group) decide(now int64, class int, cost int64) verdict {
	return g.decideOn(g.Stripe(class), now, class, cost)
}

// between models one bucket, which holds at least lo and at most hi micro-units, including tokens
// leased to cores. hi is the content that the bucket would have without leases. lo also accounts
// for the smaller bucket size while leases exist, and for the tokens of expired leases.
type between struct{ lo, hi, rate, cap int64 }

func (b *between) gain(dt int64, less int64) {
	b.lo = max(min(b.lo+b.rate*dt, b.cap-less), min(b.lo, b.cap))
	b.hi = min(b.hi+b.rate*dt, b.cap)
}

// modelRun pairs a multi-core group with its reference model.
type modelRun struct {
	g       *Group
	now     int64
	buckets []between
	steps   []Step
	spent   []bound.Admission
	paid    []verdict
}

// less returns how much the size of bucket b is reduced in s to allow for leases.
func (w *modelRun) less(s *segment, b int) int64 { return w.buckets[b].cap - int64(s.lines[b].cap) }

func (w *modelRun) rateOf(b int, now int64) int64 {
	for i := range w.steps {
		if now < w.steps[i].Until {
			return int64(w.steps[i].rateOf(b) / 1e9)
		}
	}
	return 0
}

// pass advances the time by dt, one step of the schedule at a time.
func (w *modelRun) pass(dt int64) {
	for end := w.now + dt; w.now < end; {
		s := w.g.seg.Load()
		until := min(end, s.until)
		if s.until <= w.now {
			until = end
		}
		for b := range w.buckets {
			w.buckets[b].gain(until-w.now, w.less(s, b))
			if until == s.until { // tokens that are still leased to cores when the segment ends are lost
				w.buckets[b].lo -= w.g.inLeases(s, b)
			}
		}
		w.now = until
		w.follow(w.g.advance(w.now))
	}
}

// oversleep advances time past the end of a segment that has per-core leases. Meanwhile it runs
// only Prepaid, which does not read the clock. It returns the units that Prepaid admitted after the
// segment's end.
func (w *modelRun) oversleep(t *rapid.T) (late int64) {
	s := w.g.seg.Load()
	if s.leased == 0 || s.next == nil {
		return 0
	}
	for b := range w.buckets {
		w.buckets[b].gain(s.until-w.now, w.less(s, b))
		w.buckets[b].lo -= w.g.inLeases(s, b)
	}
	w.now = s.until
	w.follow(s.next)
	dt := rapid.Int64Range(0, 3e9).Draw(t, "too long")
	for b := range w.buckets {
		w.buckets[b].gain(dt, w.less(s.next, b))
	}
	w.now += dt
	for class := range w.g.classes {
		for core := range w.g.shape.cores {
			for w.prepaid(t, core, class, 1) {
				late++
			}
		}
	}
	for b := range w.buckets {
		if b == 0 || s.leased>>(b-1)&1 != 0 {
			w.buckets[b].lo += late * Unit // the model had already counted these tokens as lost
		}
	}
	w.g.advance(w.now)
	return late
}

// prepaid tries to take tokens from a core's lease without reading the clock.
func (w *modelRun) prepaid(t *rapid.T, core, class int, cost int64) bool {
	if !w.g.StripeOf(core, class).spendClockless(w.g, cost) {
		return false
	}
	for _, b := range []int{0, 1 + class} {
		x := &w.buckets[b]
		x.lo -= cost * Unit
		if x.hi -= cost * Unit; x.hi < 0 {
			t.Fatalf("core %d had %d prepaid of class %d: %d more than there is in bucket %d", core, cost, class, -x.hi, b)
		}
	}
	return true
}

// follow updates the model's rates and bucket sizes from the schedule, whose current segment is s,
// and clamps the tokens to the new sizes.
func (w *modelRun) follow(s *segment) {
	for b := range w.buckets {
		x := &w.buckets[b]
		x.rate = w.rateOf(b, w.now)
		x.cap = x.rate * 1e9
		x.lo, x.hi = min(x.lo, int64(s.lines[b].cap)), min(x.hi, x.cap)
	}
}

func (w *modelRun) set(steps []Step) {
	w.g.set(w.now, steps)
	w.steps = steps
	w.follow(w.g.seg.Load())
}

func (w *modelRun) decide(t *rapid.T, core, class int, cost int64) {
	c := w.g.StripeOf(core, class)
	v := w.g.decideOn(c, w.now, class, cost)
	own, all := &w.buckets[1+class], &w.buckets[0]
	need := cost * Unit
	if v.why != cause.None {
		if own.lo >= need && all.lo >= need {
			t.Fatalf("class %d refused %d by core %d (%v): at least %d and %d there", class, cost, core, v.why, own.lo, all.lo)
		}
		return
	}
	if own.hi < need || all.hi < need {
		t.Fatalf("class %d paid %d by core %d: at most %d and %d there", class, cost, core, own.hi, all.hi)
	}
	for _, b := range []*between{own, all} {
		b.lo, b.hi = b.lo-need, b.hi-need
	}
	w.spent, w.paid = append(w.spent, bound.Admission{At: w.now, Cost: cost}), append(w.paid, v)
}

// check compares the tokens in the buckets and in the leases with the model.
func (w *modelRun) check(t *rapid.T) {
	s := w.g.advance(w.now)
	for b, x := range w.buckets {
		if have := w.g.tokens(s, b, w.now-s.t0); have > x.hi || have < x.lo {
			t.Fatalf("bucket %d holds %d, %d of it in stripes; the model says %d..%d", b, have, w.g.inLeases(s, b), x.lo, x.hi)
		}
	}
}

// The cores take turns on one goroutine, so that an exact integer model can predict the results.
// Per-core leases begin and end at random times. The share changes both through SetSchedule and
// when a step of the schedule expires.
func TestLeasesNeitherCreateTokensNorHideThemFromOtherCores(t *testing.T) {
	begun, late := 0, int64(0)
	property := func(t *rapid.T) {
		const cores, classes, maximum = 4, 2, 100_000
		w := &modelRun{buckets: make([]between, 1+classes), now: rapid.Int64Range(0, 1e15).Draw(t, "boot")}
		w.g = newGroup(Config{Classes: classes, Cores: cores, Coarse: rapid.Bool().Draw(t, "coarse")}, w.now)
		rates := func(ends bool) []Step {
			a := rapid.SampledFrom([]int64{0, 1, 40, 3_000, maximum / 2}).Draw(t, "a")
			b := rapid.Int64Range(0, maximum-a).Draw(t, "b")
			steps := sharesOf(a, b)
			if rapid.Bool().Draw(t, "less in all") {
				steps[0].Total = steps[0].Total / kilo / 2 * kilo
			}
			if ends {
				steps[0].Until = w.now + rapid.Int64Range(1, 1e9).Draw(t, "until")
				steps = append(steps, sharesOf(a/4, b/6)...)
			}
			return steps
		}
		lease := func(t *rapid.T) {
			class := rapid.IntRange(0, classes-1).Draw(t, "class")
			w.g.leaseNow(w.now, class)
			if s := w.g.seg.Load(); s.leased != 0 {
				begun++
				for b := range w.buckets {
					w.buckets[b].lo = min(w.buckets[b].lo, int64(s.lines[b].cap))
				}
			}
			for core := range cores {
				w.decide(t, core, class, 1)
			}
		}
		w.set(rates(false))
		w.pass(rapid.Int64Range(0, 2e9).Draw(t, "fill"))
		t.Repeat(map[string]func(*rapid.T){
			"": w.check,
			"wait": func(t *rapid.T) {
				w.pass(rapid.Int64Range(0, rapid.SampledFrom([]int64{0, 1e3, 1e6, 1e9}).Draw(t, "scale")).Draw(t, "dt"))
			},
			"set":   func(t *rapid.T) { w.set(rates(rapid.Bool().Draw(t, "ends"))) },
			"lease": lease,
			"oversleep": func(t *rapid.T) {
				wide := []int64{rapid.Int64Range(100, maximum/2).Draw(t, "wide a"), rapid.Int64Range(100, maximum/2).Draw(t, "wide b")}
				w.set(sharesOf(wide...))
				w.pass(sec / 2)
				steps := sharesOf(wide...)
				steps[0].Until = w.now + rapid.Int64Range(1, 1e6).Draw(t, "ends")
				w.set(append(steps, sharesOf(wide[0]/rapid.Int64Range(1, 10).Draw(t, "less a"), wide[1]/3)...))
				lease(t)
				late += w.oversleep(t)
			},
			"decide": func(t *rapid.T) {
				core, class := rapid.IntRange(0, cores-1).Draw(t, "core"), rapid.IntRange(0, classes-1).Draw(t, "class")
				cost := rapid.SampledFrom([]int64{1, 1, 7, 1000, 1e6, 5e7}).Draw(t, "cost")
				if !w.prepaid(t, core, class, cost) {
					w.decide(t, core, class, cost)
				}
			},
			"drain": func(t *rapid.T) {
				class := rapid.IntRange(0, classes-1).Draw(t, "class")
				cost := max(1, w.buckets[1+class].hi/Unit/16)
				for i := range 20 {
					w.decide(t, i, class, cost)
				}
			},
			"refund": func(t *rapid.T) {
				if len(w.paid) == 0 {
					return
				}
				last := len(w.paid) - 1
				v, cost := w.paid[last], w.spent[last].Cost
				w.paid, w.spent = w.paid[:last], w.spent[:last]
				w.g.Refund(v.From, cost)
				for _, b := range []int{0, 1 + v.From} {
					x := &w.buckets[b]
					x.lo, x.hi = min(x.lo+cost*Unit, int64(w.g.seg.Load().lines[b].cap)), min(x.hi+cost*Unit, x.cap)
				}
			},
		})
	}
	rapid.Check(t, property)
	// A short random search may never pay too late, so fixed seeds check that the generator can.
	for seed := range 40 {
		rapid.Custom(func(t *rapid.T) bool { property(t); return true }).Example(seed)
	}
	if begun == 0 || late == 0 {
		t.Fatalf("%d leases, %d units paid too late: the test does not test", begun, late)
	}
}

// runConcurrently runs goroutines that decide on random stripes, so that they contend for each
// stripe.
func runConcurrently(g *Group, goroutines int, decide func(rng *rand.Rand, c *Stripe, class int) bool) {
	var wg sync.WaitGroup
	for n := range goroutines {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(3, uint64(n)))
			for {
				class := rng.IntN(g.classes)
				if !decide(rng, g.StripeOf(rng.IntN(g.shape.cores), class), class) {
					return
				}
			}
		})
	}
	wg.Wait()
}

// The clock is stopped and the buckets are full. All goroutines take tokens until none are left,
// while leases continually begin and end.
func TestEveryTokenOfAFullBucketIsSpentOnceOrCountedAsLost(t *testing.T) {
	for _, changes := range []bool{false, true} {
		g := newGroup(Config{Classes: 2, Cores: 4, Largest: 5}, 0)
		g.set(0, sharesOf(300, 100)) // 400,000 units
		// Spend some tokens first. Leases reduce the size of their class's bucket, so a full bucket
		// would lose tokens when the first lease begins.
		for i := range 10_000 {
			g.decideOn(g.StripeOf(0, i%2), sec, i%2, 1)
		}
		g.leaseNow(sec, 0)
		s := g.seg.Load()
		before := g.tokens(s, 0, sec) / Unit
		var taken atomic.Int64
		runConcurrently(g, 8, func(rng *rand.Rand, c *Stripe, class int) bool {
			cost := 1 + rng.Int64N(5)
			if rng.IntN(2000) == 0 {
				g.leaseNow(sec, class)
				if changes {
					g.set(sec, sharesOf(300, 100))
				}
			}
			v := g.decideOn(c, sec, class, cost)
			if v.why != cause.None {
				return false
			}
			if rng.IntN(50) == 0 {
				g.Refund(v.From, cost)
			} else {
				taken.Add(cost)
			}
			return true
		})
		got := taken.Load()
		for k := range g.classes { // drain the tokens that the last goroutines missed
			for g.decideOn(g.StripeOf(0, k), sec, k, 1).OK {
				got++
			}
		}
		if lost := g.lost.Load(); got+lost != before || lost > before/4 {
			t.Errorf("share set again: %v; %d taken and %d lost of %d", changes, got, lost, before)
		}
		if got < before/2 {
			t.Errorf("%d of %d: the test does not test", got, before)
		}
	}
}

const sec = int64(time.Second)

// Shares rise and fall, and each change ends the per-core leases. A goroutine's timestamp is stale
// by however long the goroutine was delayed, so the checked bound is widened by that skew.
func TestConcurrentLeasesKeepTheBoundWhileSharesChange(t *testing.T) {
	const maximum = 20_000 // x 1000 units/s
	g := newGroup(Config{Classes: 2, Cores: 4, Burst: 100 * time.Millisecond, Lends: []bool{true, true}, Borrows: []bool{true, true}, Coarse: true}, 0)
	g.set(0, sharesOf(maximum/2, maximum/2))
	var clock, rounds, begun atomic.Int64
	var mu sync.Mutex
	var all []bound.Admission
	var skew int64
	runConcurrently(g, 6, func(rng *rand.Rand, _ *Stripe, _ int) bool {
		var mine []bound.Admission
		var worst int64
		for range 500 {
			now := clock.Add(200)
			class, cost := rng.IntN(2), 1+rng.Int64N(rng.Int64N(50)+1)
			c := g.StripeOf(rng.IntN(4), class)
			if c.spendClockless(g, cost) || g.decideOn(c, now, class, cost).OK {
				mine = append(mine, bound.Admission{At: now, Cost: cost})
			}
			worst = max(worst, clock.Load()-now)
		}
		now := clock.Add(1)
		switch rng.IntN(3) {
		case 0:
			a := rng.Int64N(maximum)
			steps := sharesOf(a, maximum-a)
			steps[0].Until = now + rng.Int64N(1e6)
			g.set(now, append(steps, sharesOf(a/2, (maximum-a)/2)...))
		default:
			g.leaseNow(now, rng.IntN(2))
			if g.seg.Load().leased != 0 {
				begun.Add(1)
			}
		}
		mu.Lock()
		all, skew = append(all, mine...), max(skew, worst)
		mu.Unlock()
		return rounds.Add(1) < 300
	})
	r, err := bound.Check(bound.Config{
		Limit: maximum * kilo, Burst: 100 * time.Millisecond, Spread: time.Duration(skew), Slots: 1, Cost: 50,
	}, all)
	if err != nil || !r.OK() {
		t.Fatalf("skew %v: %v\n%v", time.Duration(skew), err, r)
	}
	if begun.Load() == 0 || r.Total == 0 {
		t.Fatalf("%d leases, %d admitted: the test does not test", begun.Load(), r.Total)
	}
}

// Tests rule "lower-first" for requests that are paid from per-core leases.
func TestNoLeasePaysOnceTheLoweringHasReturned(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2, Coarse: true}, 0)
	var done atomic.Bool
	var lowered, broken, clock atomic.Int64 // lowered is odd while the share is 0
	byLease := 0
	var wg sync.WaitGroup
	g.set(0, sharesOf(100_000))
	for n := range 4 {
		wg.Go(func() {
			for !done.Load() {
				was := lowered.Load() // before the decision begins
				c := g.StripeOf(n, 0)
				ok := c.spendClockless(g, 1) || g.decideOn(c, clock.Load(), 0, 1).OK
				if ok && was&1 == 1 && was == lowered.Load() {
					broken.Add(1)
				}
			}
		})
	}
	for range 1000 {
		now := clock.Load()
		g.set(now, sharesOf(0))
		lowered.Add(1)
		for n := range 4 {
			if c := g.StripeOf(n, 0); c.spendClockless(g, 1) || g.decideOn(c, now, 0, 1).OK {
				broken.Add(1)
			}
		}
		lowered.Add(1)
		g.set(now, sharesOf(100_000))
		now = clock.Add(sec)
		g.leaseNow(now, 0)
		for n := range 4 {
			c := g.StripeOf(n, 0)
			g.decideOn(c, now, 0, 1)
			if c.Spend(g, now, 1) && c.spendClockless(g, 1) {
				byLease++
			}
		}
	}
	done.Store(true)
	wg.Wait()
	if broken.Load() > 0 {
		t.Errorf("%d decisions that began after the lowering were admitted", broken.Load())
	}
	if byLease < 1000 {
		t.Errorf("leases paid %d times: the test does not test", byLease)
	}
}

// A decision for a tenant checks the core's leased tokens, then charges the tenant's bucket, and
// only then pays from the lease. The lease can change between the check and the payment.
func TestALeaseThatChangedAfterCanPayPaysNothing(t *testing.T) {
	for name, change := range map[string]func(g *Group, c *Stripe){
		"the share was lowered":    func(g *Group, _ *Stripe) { g.set(sec, sharesOf(10)) },
		"the same share was set":   func(g *Group, _ *Stripe) { g.set(sec, sharesOf(1000)) },
		"leases were called in":    func(g *Group, _ *Stripe) { g.recall(sec, g.seg.Load(), 1) },
		"another lease took over":  func(g *Group, c *Stripe) { c.end(); c.begin(g.seg.Load(), sec, 5) },
		"somebody else was faster": func(g *Group, c *Stripe) { c.Spend(g, sec, 1) },
		"a successor took over":    func(g *Group, _ *Stripe) { g.succeed(sec, Config{Classes: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(Config{Classes: 1, Cores: 2}, 0)
			g.set(0, sharesOf(1000))
			g.leaseNow(sec, 0)
			c := g.StripeOf(0, 0)
			g.decideOn(c, sec, 0, 1)
			w, ok := c.CanPay(g, sec, 1)
			if !ok {
				t.Fatal("no lease began")
			}
			change(g, c)
			if c.Pay(w, 1) {
				t.Error("it paid")
			}
		})
	}
}

func TestUnitsPaidFromLeasesAreCountedOnceWhileLeasesChange(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2}, 0)
	g.set(0, sharesOf(1000))
	c := g.StripeOf(0, 0)
	var want int64
	for _, size := range []int64{3, leaseMax, 64, leaseMax} {
		c.end()
		ended := c.lease.Load()
		c.begin(g.seg.Load(), sec, size)
		begun := c.lease.Swap(ended) // what a reader sees between the two stores of begin
		if got := g.Exact(0).Admitted; got != want {
			t.Fatalf("while a lease of %d begins: %d admitted, want %d", size, got, want)
		}
		c.lease.Store(begun)
		if !c.Spend(g, sec, 1) || !c.Admit(g, sec, size-1) || c.Admit(g, sec, 1) {
			t.Fatalf("a lease of %d did not pay exactly that", size)
		}
		want += size - 1 // the caller of Spend does its own counting
		if got := g.Exact(0).Admitted; got != want || g.FirstAdmitted(0) != want {
			t.Fatalf("after a lease of %d: %d admitted, want %d", size, got, want)
		}
	}
}

// inStripes returns the units that are leased to stripes.
func (g *Group) inStripes() (sum uint64) {
	for i := range g.stripes {
		sum += g.stripes[i].lease.Load() & leftMask
	}
	return sum
}

func TestALeaseEndsByTheClockWithItsSegment(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2}, 0)
	steps := sharesOf(1000)
	steps[0].Until = sec
	g.set(0, append(steps, sharesOf(0)...))
	g.leaseNow(sec/2, 0)
	c := g.StripeOf(0, 0)
	g.decideOn(c, sec/2, 0, 1)
	if c.lease.Load()&leftMask == 0 {
		t.Fatal("no lease began")
	}
	if c.Spend(g, sec/2-1, 1) {
		t.Error("the lease pays for a reading from before it was charged")
	}
	if !c.Spend(g, sec-1, 1) {
		t.Error("the lease does not pay a nanosecond before its segment ends")
	}
	if c.Spend(g, sec, 1) || g.decideOn(c, sec, 0, 1).OK {
		t.Error("the lease pays when its segment is over")
	}
}

// A goroutine that was paused in the middle of a refill may install a lease long after the share
// has changed.
func TestALeaseThatComesLatePaysNothing(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2, Coarse: true}, 0)
	g.set(0, sharesOf(1000))
	g.leaseNow(sec, 0)
	old := g.seg.Load()
	g.set(sec, sharesOf(0))
	c := g.StripeOf(0, 0)
	c.clockless.Store(clocklessMax)
	c.begin(old, sec, 100)
	if c.spendClockless(g, 1) || g.decideOn(c, sec, 0, 1).OK {
		t.Error("admitted by a lease of the former share")
	}
	g.set(sec, sharesOf(1000))
	if got := g.At(sec).Quota(0).Tokens; got != 0 || g.decideOn(c, sec, 0, 1).OK {
		t.Errorf("%d tokens come from a lease of a former share", got)
	}
}

func TestASuccessorInheritsLeasedTokens(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 4}, 0)
	g.set(0, sharesOf(1000))
	g.leaseNow(sec/2, 0)
	for core := range 4 {
		g.decideOn(g.StripeOf(core, 0), sec/2, 0, 1)
	}
	if g.inLeases(g.seg.Load(), 0) == 0 {
		t.Fatal("nothing lies in stripes")
	}
	next := g.succeed(sec/2, Config{Classes: 1, Cores: 2})
	if got, want := next.At(sec/2).Quota(0).Tokens, int64(500_000-4); got != want {
		t.Errorf("the successor has %d, want %d", got, want)
	}
	for core := range 4 {
		if g.decideOn(g.StripeOf(core, 0), sec/2, 0, 1).OK {
			t.Error("a lease of the predecessor pays")
		}
	}
}

// The quota and Retry-After reported to clients count leased tokens as available.
func TestQuotaAndRetryAfterIncludeLeasedTokens(t *testing.T) {
	g := newGroup(Config{Classes: 2, Cores: 4}, 0)
	g.set(0, sharesOf(1000, 500))
	before := g.At(sec / 2).Quota(0)
	g.leaseNow(sec/2, 0)
	v := g.decideOn(g.StripeOf(1, 0), sec/2, 0, 1)
	g.Refund(v.From, 1)
	if got := g.At(sec / 2).Quota(0); got != before {
		t.Errorf("with leases %+v, without %+v", got, before)
	}
	if got := g.At(sec/2).RetryAfter(0, 500_000); got != 0 {
		t.Errorf("all that is there may be had after %v, want at once", got)
	}
	if v := g.decide(sec/2, 0, 500_000); !v.OK {
		t.Errorf("all that is there: %+v", v)
	}
}

func TestSmallBucketsAreNeverLeased(t *testing.T) {
	for _, cores := range []int{1, 2, 64} {
		g := newGroup(Config{Classes: 2, Cores: cores}, 0)
		small := int64(leaseMin*leaseShare*cores) - 1 // units per second
		g.set(0, []Step{{Until: math.MaxInt64, Total: math.MaxInt64, Classes: []allocator.Rate{allocator.Rate(small) * allocator.Unit, 0}}})
		g.leaseNow(10*sec, 0)
		if g.seg.Load().leased != 0 {
			t.Errorf("%d cores: a bucket of %d was leased", cores, small)
		}
	}
}

// A core with light traffic gets no lease. A busy core gets one if the bucket has plenty of tokens.
func TestLeasesBeginForBusyCoresOnly(t *testing.T) {
	for _, tc := range []struct {
		name  string
		every int64 // nanoseconds between decisions
		fill  int64
		want  bool
	}{
		{"busy", 100, sec, true},
		{"busy with an empty bucket", 1000, sec / 100, false},
		{"not busy", 5000, sec, false},
	} {
		g := newGroup(Config{Classes: 1, Cores: 2}, 0)
		g.set(0, sharesOf(1000))
		for i := range int64(3 * busyRun) {
			g.decideOn(g.StripeOf(0, 0), tc.fill+i*tc.every, 0, 1)
			g.StripeOf(0, 0).admitted.Add(1)
		}
		if got := g.seg.Load().leased != 0; got != tc.want {
			t.Errorf("%s: leased %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestStripesOfDifferentCoresShareNoCacheLine(t *testing.T) {
	if size := unsafe.Sizeof(Stripe{}); size%128 != 0 {
		t.Errorf("a stripe takes %d bytes", size)
	}
	if end := unsafe.Offsetof(Stripe{}.tally) + unsafe.Offsetof(tally{}.borrowed); end > 64 {
		t.Errorf("the counters of the fast path end %d bytes from the lease word", end)
	}
	g := newGroup(Config{Classes: 7}, 0)
	a, b := uintptr(unsafe.Pointer(&g.spent[0])), uintptr(unsafe.Pointer(&g.spent[7]))
	if a/64 != b/64 {
		t.Error("the words of a budget and seven classes are in two lines")
	}
	c, d := uintptr(unsafe.Pointer(&g.seg)), uintptr(unsafe.Pointer(&g.changes))
	if d-c < 64 {
		t.Error("a field that refunds write shares a cache line with fields that every decision reads")
	}
}

// A refund must invalidate the cached refusal of an empty bucket.
func TestARefundInvalidatesTheCachedRefusal(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2}, 0)
	g.set(0, []Step{{Until: math.MaxInt64, Total: 10 * allocator.Unit, Classes: []allocator.Rate{10 * allocator.Unit}}})
	v := g.decide(10*sec, 0, 10)
	for core := range 2 {
		c := g.StripeOf(core, 0)
		if g.decideOn(c, 10*sec, 0, 1).OK || c.CachedRefusal(g, 10*sec, 1) != cause.Class {
			t.Fatalf("no drought is known after a refusal")
		}
	}
	if c := g.StripeOf(0, 0); c.CachedRefusal(g, 10*sec+sec/10, 1) != cause.None || c.CachedRefusal(g, 10*sec, 11) != cause.None || c.CachedRefusal(g, 10*sec, 0) != cause.None {
		t.Error("the cached refusal applies outside its valid range")
	}
	g.Refund(v.From, 10)
	for core := range 2 {
		if !g.decideOn(g.StripeOf(core, 0), 10*sec, 0, 1).OK {
			t.Error("refused after the refund")
		}
	}
}

func TestEndingLeasesDoesNotRestoreTokensThatTheyPaid(t *testing.T) {
	g := newGroup(Config{Classes: 1, Cores: 2}, 0)
	g.set(0, sharesOf(100))
	now := 2 * sec
	g.leaseNow(now, 0)
	for core := range 2 {
		g.decideOn(g.StripeOf(core, 0), now, 0, 1)
	}
	now += 2 * sec // the bucket overflows
	g.decideOn(g.StripeOf(0, 0), now, 0, 5)
	s := g.endLeases(now)
	if got, want := g.tokens(s, 0, now-s.t0), (100_000-5)*Unit; got != want {
		t.Errorf("the bucket holds %d micro-units, want %d", got, want)
	}
}
