package enforce_test

import (
	"math"
	"math/big"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/sim/bound"
)

// tenths limits each tenant of class 0 to a tenth of the class's rate.
func tenths(classes int) []enforce.TenantConfig {
	out := make([]enforce.TenantConfig, classes)
	out[0] = enforce.TenantConfig{Share: 100_000, Keys: 1000}
	return out
}

// tenantModel is a slow reference implementation of one tenant's bucket, in exact rationals. It
// checks the limiter's verdicts and then applies them.
type tenantModel struct {
	cfg    enforce.TenantConfig
	tokens *big.Rat
	loss   *big.Rat // how many fewer tokens the limiter may hold because it rounds down
}

func (m *tenantModel) rate(class allocator.Rate) *big.Rat {
	if m.cfg.Share > 0 {
		r := big.NewRat(int64(max(class, m.cfg.Base)), 1e6)
		return r.Mul(r, big.NewRat(m.cfg.Share, 1e6))
	}
	return big.NewRat(int64(m.cfg.Rate), 1e6)
}

// begin fills a new tenant's bucket with rate x burst tokens, rounded down, and with at least
// enough for the first request.
func (m *tenantModel) begin(class allocator.Rate, burst time.Duration, cost *big.Rat) {
	all := m.rate(class)
	all.Mul(all, big.NewRat(int64(burst), 1e9))
	if m.tokens = new(big.Rat).SetInt(new(big.Int).Quo(all.Num(), all.Denom())); m.tokens.Cmp(cost) < 0 {
		m.tokens.Set(cost)
	}
}

// pass advances the model by ns nanoseconds at the given class rate.
func (m *tenantModel) pass(class allocator.Rate, ns int64) {
	gain := m.rate(class)
	m.tokens.Add(m.tokens, gain.Mul(gain, big.NewRat(ns, 1e9)))
	m.loss.Add(m.loss, big.NewRat(2, 1e6))
}

// holds returns the tokens available to a request, limited by the current bucket size.
func (m *tenantModel) holds(class allocator.Rate, burst time.Duration) *big.Rat {
	cap := m.rate(class)
	cap.Mul(cap, big.NewRat(int64(burst), 1e9))
	if minimum := big.NewRat(6, 1); cap.Cmp(minimum) < 0 { // two requests of the largest cost
		cap = minimum
	}
	if m.tokens.Cmp(cap) > 0 {
		return cap
	}
	return m.tokens
}

func TestTenantBucketMatchesTheReferenceModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := rapid.SampledFrom([]enforce.TenantConfig{
			{Share: 100_000}, {Share: 333_333, Burst: 3 * time.Second}, {Share: 1_000_000, Burst: 100 * time.Millisecond},
			{Share: 200_000, Base: 40 * allocator.Unit},
			{Rate: 5 * allocator.Unit}, {Rate: 300_000, Burst: 20 * time.Second}, {Rate: 1, Burst: time.Hour},
		}).Draw(t, "tenants")
		const burst = 2 * time.Second
		now := rapid.Int64Range(0, 1<<50).Draw(t, "begin")
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Burst: burst, LargestCost: 3, Tenants: []enforce.TenantConfig{cfg}}, now)
		own := cfg.Burst
		if own == 0 {
			own = burst
		}
		class := allocator.Rate(0)
		set := func(r allocator.Rate) {
			class = r
			l.Schedule().Set(now, forever(r))
		}
		set(allocator.Rate(rapid.Int64Range(1, 100_000).Draw(t, "rate")) * 1000)
		models := map[uint64]*tenantModel{}
		for range rapid.IntRange(10, 60).Draw(t, "requests") {
			switch rapid.SampledFrom([]string{"set", "wait", "ask", "ask", "ask"}).Draw(t, "step") {
			case "set":
				set(allocator.Rate(rapid.Int64Range(1, 100_000).Draw(t, "rate")) * 1000)
			case "wait":
				ns := rapid.Int64Range(0, 5*sec).Draw(t, "ns")
				now += ns
				for _, m := range models {
					m.pass(class, ns)
				}
			case "ask":
				r := enforce.Request{Tenant: rapid.Uint64Range(2, 4).Draw(t, "tenant"), Cost: rapid.Int64Range(1, 3).Draw(t, "cost")}
				m, cost := models[r.Tenant], big.NewRat(r.Cost, 1)
				v := l.DecideRequest(now, &r, nil)
				if m == nil {
					m = &tenantModel{cfg: cfg, loss: new(big.Rat)}
					m.begin(class, own, cost)
				}
				models[r.Tenant] = m
				have := m.holds(class, own)
				switch v.Reason {
				case enforce.Admitted, enforce.ClassEmpty: // the tenant's bucket is checked first
					if have.Cmp(cost) < 0 {
						t.Fatalf("%+v: %v, and only %s tokens there", r, v, have.FloatString(6))
					}
					m.tokens = new(big.Rat).Set(have) // tokens above the bucket's size are lost
					if v.OK {
						m.tokens.Sub(m.tokens, cost)
					}
				case enforce.TenantEmpty:
					if new(big.Rat).Sub(have, m.loss).Cmp(cost) >= 0 {
						t.Fatalf("%+v: %v, and %s tokens there", r, v, have.FloatString(6))
					}
				default:
					t.Fatalf("%+v: %v", r, v)
				}
			}
		}
	})
}

func TestDecideRequestChargesTheRightTenantWithAnyPlace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := enforce.LimiterConfig{Classes: 2, Revocable: rapid.Bool().Draw(t, "revocable"), Cores: rapid.IntRange(1, 2).Draw(t, "cores"), Tenants: tenths(2)}
		a, b := limiter(cfg, perSecond(90_000, 40_000)), limiter(cfg, perSecond(90_000, 40_000))
		places := make([]keyed.Place, 3)
		elsewhere := limiter(cfg, perSecond(50, 10))
		now := int64(0)
		for range 60 {
			now += rapid.Int64Range(0, sec/10).Draw(t, "ns")
			r := enforce.Request{
				Class: rapid.IntRange(0, 2).Draw(t, "class"), Tenant: rapid.Uint64Range(0, 4).Draw(t, "tenant"),
				Cost: rapid.Int64Range(-1, 9).Draw(t, "cost"), Client: rapid.Uint64Range(0, 2).Draw(t, "client"),
			}
			p := &places[rapid.IntRange(0, len(places)-1).Draw(t, "place")]
			if rapid.IntRange(0, 9).Draw(t, "elsewhere") == 0 {
				elsewhere.DecideRequest(now, &r, p)
			}
			p.Fetch()
			if got, want := b.DecideRequest(now, &r, p), a.DecideRequest(now, &r, nil); got != want {
				t.Fatalf("%+v: %+v, want %+v", r, got, want)
			}
		}
		var ca, cb [2]enforce.Counts
		a.Counts(ca[:])
		b.Counts(cb[:])
		if ca != cb {
			t.Fatalf("counts %+v, want %+v", cb, ca)
		}
	})
}

func TestATenantThatIsRefusedTakesNothingFromOthersAndIsNoDemand(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2, Tenants: tenths(2)}, perSecond(100, 10))
	now := 10 * sec
	for l.DecideRequest(now, &enforce.Request{Tenant: 7, Cost: 1}, nil).OK {
	}
	before := l.Quota(now, 0)
	var c, then [2]enforce.Counts
	l.Counts(then[:])
	for range 1000 {
		if v := l.DecideRequest(now, &enforce.Request{Tenant: 7, Cost: 1, Client: 3}, nil); v.Reason != enforce.TenantEmpty || v.OK || v.From != -1 {
			t.Fatalf("%+v", v)
		}
	}
	if after := l.Quota(now, 0); after != before {
		t.Errorf("the class went from %+v to %+v", before, after)
	}
	l.Counts(c[:])
	if c[0].Offered != then[0].Offered || c[0].Refused != then[0].Refused+1000 || c[0].Excess != then[0].Excess+1000 {
		t.Errorf("counts %+v, before %+v: want 1000 more refused, and no demand", c[0], then[0])
	}
	if !l.DecideRequest(now, &enforce.Request{Tenant: 8, Cost: 1}, nil).OK || !l.Decide(now, 0, 1).OK {
		t.Error("others are refused")
	}
}

// The class's rate is a hundredth of the per-tenant limit. Requests beyond the per-tenant limit
// must not count as demand, because they would be refused however large the class's share were.
func TestAStarvedTenantIsDemandUpToItsOwnRate(t *testing.T) {
	cfg := enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{{Rate: 50 * allocator.Unit}}}
	l := limiter(cfg, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Unit / 2, Classes: []allocator.Rate{allocator.Unit / 2}}})
	for i := range int64(100_000) { // 1000 a second for 100 s
		l.DecideRequest(i*sec/1000, &enforce.Request{Tenant: 7, Cost: 1}, nil)
	}
	var c [1]enforce.Counts
	l.Counts(c[:])
	if c[0].Offered < 4900 || c[0].Offered > 5100 || c[0].Admitted < 49 || c[0].Admitted > 52 || c[0].Admitted+c[0].Refused != 100_000 {
		t.Errorf("%+v: want 100000 decided, 50 admitted, and 50/s x 100 s offered", c[0])
	}
}

func TestARefundGivesTheTenantItsTokensBackToo(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2, Tenants: tenths(2)}, perSecond(100, 10))
	r := enforce.Request{Tenant: 7, Cost: 10}
	l.DecideRequest(0, &enforce.Request{Tenant: 7, Cost: 1}, nil)
	now := 5 * sec
	v := l.DecideRequest(now, &r, nil)
	if !v.OK || l.DecideRequest(now, &r, nil).OK {
		t.Fatal("the bucket is not what the test is about")
	}
	refund(l, r, v)
	if got := ticket(l, r).Left(now); got.Remaining != 10 || got.Quota != 10 || got.Window != time.Second {
		t.Errorf("%+v: want all 10 tokens of 10/s back", got)
	}
	if !l.DecideRequest(now, &r, nil).OK || l.DecideRequest(now, &r, nil).OK {
		t.Error("a refund is worth one request of its cost")
	}
}

func TestTheRetryAfterOfATenantIsKeptAndNotTooLong(t *testing.T) {
	steps := []bucket.Step{
		{Until: 20 * sec, Total: 100 * allocator.Unit, Classes: []allocator.Rate{100 * allocator.Unit}},
		{Until: math.MaxInt64, Total: 20 * allocator.Unit, Classes: []allocator.Rate{20 * allocator.Unit}},
	}
	for name, cfg := range map[string]enforce.TenantConfig{
		"a part of the class": {Share: 100_000, Burst: 4 * time.Second}, "a rate of its own": {Rate: 3 * allocator.Unit, Burst: 3 * time.Second},
	} {
		for _, at := range []int64{18 * sec, 19*sec + sec/2, 30 * sec} {
			l := limiter(enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{cfg}}, steps)
			r := enforce.Request{Tenant: 7, Cost: 5}
			for l.DecideRequest(at, &r, nil).OK {
			}
			wait := int64(ticket(l, r).RetryAfter(at))
			if wait <= 0 || peek(l, at+wait-10_000, r).OK || !peek(l, at+wait, r).OK {
				t.Errorf("%s at %d: Retry-After %d ns; before: %v, then: %v", name, at, wait, peek(l, at+wait-10_000, r), peek(l, at+wait, r))
			}
		}
	}
	l := limiter(enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{{Share: 100_000}}}, perSecond(100))
	if got := ticket(l, enforce.Request{Tenant: 7, Cost: 11}).RetryAfter(sec); got != enforce.NoToken {
		t.Errorf("more than the bucket can hold: %v, want NoToken", got)
	}
	l.Schedule().Set(2*sec, perSecond(0))
	l.DecideRequest(2*sec, &enforce.Request{Tenant: 7, Cost: 1}, nil)
	if got := ticket(l, enforce.Request{Tenant: 7, Cost: 1}).RetryAfter(2 * sec); got != enforce.NoToken {
		t.Errorf("without a share: %v, want NoToken", got)
	}
}

func TestTenantBucketsSurviveAChangeOfLimiter(t *testing.T) {
	for name, tenants := range map[string]enforce.TenantConfig{"part": {Share: 100_000}, "rate": {Rate: 10 * allocator.Unit}} {
		t.Run(name, func(t *testing.T) {
			cfg := enforce.LimiterConfig{Classes: 2, Tenants: []enforce.TenantConfig{tenants, {}}}
			l := limiter(cfg, perSecond(100, 10))
			spent, saved := enforce.Request{Tenant: 7, Cost: 1}, enforce.Request{Tenant: 8, Cost: 1}
			l.DecideRequest(0, &spent, nil)
			l.DecideRequest(0, &saved, nil)
			now := 10 * sec
			for l.DecideRequest(now, &spent, nil).OK {
			}
			held := saved
			cfg.LargestCost, cfg.Tenants = 2, []enforce.TenantConfig{{}, tenants}
			next := l.Succeed(now, cfg, []int{1, 0}, perSecond(10, 100)) // the classes change places
			spent.Class, saved.Class = 1, 1
			if v := next.DecideRequest(now, &spent, nil); v.Reason != enforce.TenantEmpty {
				t.Errorf("a tenant that had spent its tokens: %+v", v)
			}
			if got := ticket(next, saved).Left(now).Remaining; got != 10 {
				t.Errorf("a tenant that had stored 10 has %d", got)
			}
			if v := l.DecideRequest(now, &held, new(keyed.Place)); v.OK {
				t.Errorf("the limiter before: %+v", v)
			}
			if got := ticket(next, saved).Left(now).Remaining; got != 10 {
				t.Errorf("after a refusal by the limiter before, %d tokens of 10", got)
			}
			now += sec/2 + 1000 // rates round down
			n := 0
			for next.DecideRequest(now, &spent, nil).OK {
				n++
			}
			if n != 5 {
				t.Errorf("%d in the half second after, want 5", n)
			}
			// With a different per-tenant limit, every tenant starts over with the new burst.
			cfg.Tenants = []enforce.TenantConfig{{}, {Share: 200_000}}
			other := next.Succeed(now, cfg, []int{0, 1}, perSecond(10, 100))
			if got := ticket(other, spent).Left(now).Remaining; got != 20 {
				t.Errorf("a tenant under new bounds has %d, want a fifth of 100", got)
			}
		})
	}
}

func TestAChangeOfTheBoundLowersNoCount(t *testing.T) {
	cfg := enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{{Rate: allocator.Unit, Keys: 4}}}
	l := limiter(cfg, perSecond(100))
	for range 10 {
		l.DecideRequest(5e9, &enforce.Request{Cost: 1, Tenant: 7}, nil)
	}
	cfg.Tenants = []enforce.TenantConfig{{Rate: 2 * allocator.Unit, Keys: 4}}
	if got, _ := l.Succeed(5e9, cfg, []int{0}, perSecond(100)).Tenants(0).Counts(); got != 9 {
		t.Errorf("%d units over the bound, want the 9 of before", got)
	}
}

func TestShadowCountsWhatATenantIsRefusedAndLetsItPass(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1, Shadow: true, Tenants: tenths(1)}, perSecond(100))
	r := enforce.Request{Tenant: 7, Cost: 1}
	for range 10 {
		l.DecideRequest(sec, &r, nil)
	}
	if v := l.DecideRequest(sec, &r, nil); !v.OK || v.Reason != enforce.TenantEmpty || v.From != -1 {
		t.Errorf("%+v", v)
	}
	if got, _ := l.Tenants(0).Counts(); got != 1 {
		t.Errorf("%+v", got)
	}
}

func TestConcurrentTenantsEachKeepTheirLimit(t *testing.T) {
	const goroutines, largest = 8, 3
	t.Run("the class is full", func(t *testing.T) { runConcurrentTenants(t, sec, goroutines, largest, 0) })
	// A request takes its tenant's tokens first, and refunds them if the class then refuses it. If
	// the goroutine is paused between the two steps, the refund adds to a tenant bucket that has
	// refilled in the meantime.
	t.Run("the class refuses at first", func(t *testing.T) { runConcurrentTenants(t, 0, goroutines, largest, (goroutines-1)*largest) })
}

func runConcurrentTenants(t *testing.T, start int64, goroutines int, largest, returned int64) {
	const limit, each, tenants = 100_000, 10_000, 5
	cfg := enforce.LimiterConfig{Classes: 2, Burst: 50 * time.Millisecond, Revocable: true, Tenants: tenths(2)}
	l := limiter(cfg, perSecond(limit, limit))
	var clock atomic.Int64
	clock.Store(start)
	var mu sync.Mutex
	admitted := make([][]bound.Admission, tenants)
	// If two callers insert a new tenant concurrently, one may pay from a bucket that is then
	// dropped.
	for i := range admitted {
		if l.DecideRequest(start, &enforce.Request{Tenant: 2 + uint64(i), Cost: 1}, nil).OK {
			admitted[i] = []bound.Admission{{At: start, Cost: 1}}
		}
	}
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(3, uint64(g)))
			mine := make([][]bound.Admission, tenants)
			for range each {
				now := clock.Add(7 * int64(time.Microsecond))
				r := enforce.Request{Tenant: 2 + rng.Uint64N(tenants), Cost: 1 + rng.Int64N(largest)}
				if l.DecideRequest(now, &r, nil).OK {
					mine[r.Tenant-2] = append(mine[r.Tenant-2], bound.Admission{At: now, Cost: r.Cost})
				}
			}
			mu.Lock()
			defer mu.Unlock()
			for i := range mine {
				admitted[i] = append(admitted[i], mine[i]...)
			}
		})
	}
	wg.Wait()
	for i, all := range admitted {
		r, err := bound.Check(bound.Config{
			Limit: limit / 10 * allocator.Unit, Burst: 50*time.Millisecond + time.Duration(returned*sec/(limit/10)),
			Windows: []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second},
		}, all)
		if err != nil || !r.OK() {
			t.Errorf("tenant %d: %v\n%v", i, err, r)
		}
		if want := (clock.Load() - start) * limit / 10 / sec * 9 / 10; r.Total < want {
			t.Errorf("tenant %d: %d admitted, want at least %d", i, r.Total, want)
		}
	}
}

func TestTenantsAllocateNothing(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1, Tenants: tenths(1)}, perSecond(1_000_000))
	now, tenant := sec, uint64(2)
	held, place := enforce.Request{Tenant: 5, Cost: 1}, new(keyed.Place)
	l.DecideRequest(now, &held, place)
	for name, f := range map[string]func(){
		"one": func() { l.DecideRequest(now, &enforce.Request{Tenant: 3, Cost: 1}, nil) },
		"many": func() {
			tenant += 1 << 50
			l.DecideRequest(now, &enforce.Request{Tenant: tenant, Cost: 1, Client: 9}, nil)
		},
		"cached":  func() { now += 1000; l.DecideRequest(now, &held, place) },
		"refused": func() { l.DecideRequest(sec, &held, place) },
	} {
		if n := testing.AllocsPerRun(1000, f); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}
