// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/drf"
	"github.com/subak-io/subak/enforce/tenant"
)

func TestFairTenantsGetEqualSharesUnderAnyClientStrategy(t *testing.T) {
	for _, s := range []*sender{
		{name: "more requests"},
		{name: "ten keys", flow: func(n int) tenant.Flow { return enforce.FlowOf(uint64(1+n%10), enforce.Normal) }},
		{name: "fresh keys", flow: func(n int) tenant.Flow { return enforce.FlowOf(uint64(n), enforce.Normal) }},
		{name: "high priority", flow: fixedFlow(0, enforce.High)},
		{name: "changing priority", flow: func(n int) tenant.Flow { return enforce.FlowOf(0, enforce.Priority(n%3-1)) }},
		{name: "repeats", client: 7},
		{name: "large requests", cost: 10},
	} {
		t.Run(s.name, func(t *testing.T) {
			s.rate = 400
			g, all := hundred(t, tenant.FairConfig{}), append(moderateTenants(), s)
			g.measure(100, all...)
			g.gets(20, 1, all...)
			t.Attr("row", fmt.Sprintf("Four tenants send 40/s. A fifth sends 400/s, and tries %s. | The fifth gets %.1f/s", s.name, s.got))
		})
	}
}

func TestFairPartsFollowWeights(t *testing.T) {
	g, s := hundred(t, tenant.FairConfig{Weights: map[string]tenant.Weight{"a": 500, "c": 2500, "d": 6000}}), moderateTenants()
	s[0].rate, s[3].rate = 500, 120
	g.measure(100, s...)
	for i, part := range []float64{5, 10, 25, 60} {
		g.gets(part, 1, s[i])
	}
	t.Attr("row", fmt.Sprintf("Tenants have weights 0.5, 1, 2.5 and 6 | %.1f, %.1f, %.1f and %.1f/s", s[0].got, s[1].got, s[2].got, s[3].got))
}

func TestFairClassIsFullyUsedAndSmallTenantsPass(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	greedy, small, rare := &sender{name: "greedy", rate: 500}, &sender{name: "small", rate: 20}, &sender{name: "rare", rate: 0.2}
	g.measure(200, greedy)
	g.gets(100, 0.5, greedy)
	g.measure(100, greedy, small, rare)
	g.passes(1, small, rare)
	g.between("total", total(greedy, small, rare), 99.5, 100.5)
	t.Attr("row", fmt.Sprintf("Tenants send 0.2/s, 20/s and 500/s | The first two are never refused. The total is %.1f/s.", total(greedy, small, rare)))
}

func TestFairAmongMoreTenantsThanTheBucketHasTokens(t *testing.T) {
	g, all := newHarness(t, fairClass(tenant.FairConfig{}), perSecond(20)), []*sender{{name: "small", rate: 0.05}}
	for i := range 100 {
		all = append(all, &sender{name: fmt.Sprint(i), rate: float64(1 + i%4)})
	}
	g.measure(500, all...)
	g.passes(1, all[0])
	g.gets(0.2, 3, all[1:9]...)
}

func TestFairIdleTimeEarnsNoLargeBurst(t *testing.T) {
	g, others, idle := hundred(t, tenant.FairConfig{}), moderateTenants(), &sender{name: "idle", rate: 2000}
	g.run(1, append(others, idle)...)
	g.run(100, others...)
	g.run(10, append(others, idle)...)
	g.between("requests beyond its part", float64(idle.served-200), 0, 1.25*25+12)
	t.Attr("row", fmt.Sprintf("A tenant floods after 100 idle seconds | %d requests above its fair share, once", idle.served-200))
}

func TestFairKeysShareTheirTenantsPart(t *testing.T) {
	for part, others := range map[float64][]*sender{20: moderateTenants(), 100: nil} {
		g := hundred(t, tenant.FairConfig{})
		keys := []*sender{{name: "e", rate: 400}, {name: "e", rate: part}, {name: "e", rate: 2}}
		for i, s := range keys {
			s.flow = fixedFlow(uint64(1+i), enforce.Normal)
		}
		g.measure(100, append(others, keys...)...)
		g.gets((part-keys[2].got)/2, 2, keys[:2]...)
		g.passes(0.99, keys[2])
	}
}

func TestFairPriorityCountsOnlyInsideTheTenant(t *testing.T) {
	for _, pair := range [][2]enforce.Priority{{enforce.High, enforce.Normal}, {enforce.Normal, enforce.Low}} {
		g, others := hundred(t, tenant.FairConfig{}), moderateTenants()
		urgent, bulk := &sender{name: "e", rate: 12, flow: fixedFlow(0, pair[0])}, &sender{name: "e", rate: 400, flow: fixedFlow(0, pair[1])}
		g.measure(100, append(others, urgent, bulk)...)
		g.passes(0.99, urgent)
		g.gets(20, 1, others...)
	}
}

func TestFairInventedNamesAreOneTenant(t *testing.T) {
	g := hundred(t, tenant.FairConfig{Together: true, Weights: map[string]tenant.Weight{"a": 1000, "b": 1000, "c": 1000, "d": 1000}})
	all := append(moderateTenants(), &sender{name: "inventor", rate: 400, decide: func(now int64, _ enforce.Request) bool {
		return g.l.DecideRequest(now, new(requestOf(fmt.Sprint(now), 1)), nil).OK
	}})
	g.measure(100, all...)
	g.gets(20, 1, all...)
}

func TestFairRequestsWithoutATenantAreOneTenant(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	all := append(moderateTenants(), &sender{name: "nobody", rate: 400, decide: func(now int64, _ enforce.Request) bool {
		return g.l.Decide(now, 0, 1).OK || g.l.DecideRequest(now, &enforce.Request{Cost: 1, Client: 7}, nil).OK
	}})
	g.measure(100, all...)
	g.gets(20, 1, all...)
}

func TestFairPoliteClientBesideAnImpatientOne(t *testing.T) {
	for _, workers := range []int{1, 50} {
		play := func(budget int64, waits bool) (g *harness, polite, other float64) {
			g = hundred(t, tenant.FairConfig{RetryBudget: budget})
			var all []*sender
			for i := range 2 * workers {
				all = append(all, &sender{name: fmt.Sprint(i / workers), rate: 1000 / float64(workers), client: uint64(1 + i), polite: i < workers || waits})
			}
			g.measure(100, all...)
			return g, total(all[:workers]...), total(all[workers:]...)
		}
		g, first, waiting := play(0, true)
		g.between("first of two polite", first, 47.5, 50.5)
		g.between("second of two polite", waiting, 47.5, 50.5)
		t.Attr("row", fmt.Sprintf("Two tenants obey `Retry-After`, with a concurrency of %d each | %.1f and %.1f/s", workers, first, waiting))
		_, polite, impatient := play(0, false)
		g.between("polite", polite, 50, 57)
		g.between("impatient", impatient, 43, min(first, waiting))
		t.Attr("row", fmt.Sprintf("The same if the second ignores it | %.1f and %.1f/s", polite, impatient))
		_, first, waiting = play(2e6, true)
		g.between("the lesser of two polite, with a retry budget", min(first, waiting), 47.5, 50.5)
		_, polite, impatient = play(2e6, false)
		g.between("polite, with a retry budget", polite, 50, 100)
		g.between("impatient, with a retry budget", impatient, 0, waiting)
		t.Attr("row", fmt.Sprintf("That with `retry_budget: 200%%` | %.1f and %.1f/s", polite, impatient))
	}
}

func TestFairRetryPenaltyWastesNothingAndExpires(t *testing.T) {
	g, hammer := hundred(t, tenant.FairConfig{RetryBudget: 2e6}), &sender{name: "hammer", rate: 1000}
	g.measure(100, hammer)
	g.gets(100, 1, hammer)
	all := append(moderateTenants(), hammer)
	g.run(20, all...)
	hammer.rate = 40
	g.measure(60, all...)
	g.gets(20, 1, all...)
	hammer.name, hammer.rate = "", 400 // anonymous requests are never charged for refusals
	g.measure(60, all...)
	g.gets(20, 1, hammer)
}

func TestFairRetryAfterIsStaggeredAndSufficient(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	g.run(20, moderateTenants()...)
	r, bySecond := requestOf("e", 1), map[float64]float64{}
	for range 250 {
		if !g.l.DecideRequest(g.now, &r, nil).OK {
			bySecond[math.Ceil(ticket(g.l, r).StaggeredRetryAfter(g.now).Seconds())]++
		}
	}
	for second := 1.0; second <= 4; second++ {
		g.between("retries in one second", bySecond[second], 25, 50)
	}
	if q := ticket(g.l, r).Left(g.now); q.Remaining != 0 {
		t.Errorf("a refused tenant is shown %d tokens", q.Remaining)
	}
	if wait := int64(ticket(g.l, r).RetryAfter(g.now)); peek(g.l, g.now+wait-ms, r).OK || !peek(g.l, g.now+wait, r).OK {
		t.Errorf("%v is not when the request passes", time.Duration(wait))
	}
}

// The example of Ghodsi et al., NSDI 2011: 9 CPUs and 18 GB, tasks of (1, 4) and (3, 1).
func TestFairByDominantResource(t *testing.T) {
	for name, declared := range map[string][2]int64{"truthful": {1, 4}, "understated": {1, 1}, "padded": {3, 8}} {
		t.Run(name, func(t *testing.T) {
			cfg := fairClass(tenant.FairConfig{})
			cfg.Burst = 4 * time.Second
			g, memory := newHarness(t, cfg, perSecond(9)), limiter(cfg, perSecond(18))
			a := &sender{name: "a", rate: 30, decide: twoBudgets(g.l, memory, declared, func() []int64 { return []int64{1, 4} })}
			b := &sender{name: "b", rate: 10, decide: twoBudgets(g.l, memory, [2]int64{3, 1}, func() []int64 { return []int64{3, 1} })}
			g.measure(300, a, b)
			g.gets(3, 1, a)
			g.gets(2, 1, b)
		})
	}
}

// One of three nodes enforces its third of two limits: 60 requests and 100,000 model tokens per
// minute. The actual costs are known only after admission.
func TestFairAtSlowRatesWithLargeCosts(t *testing.T) {
	slow := func(perMinute allocator.Rate, largest int64) *enforce.Limiter {
		cfg := fairClass(tenant.FairConfig{})
		cfg.Burst, cfg.LargestCost = 3*time.Second, largest
		l := enforce.NewLimiter(cfg, 0)
		l.SetLeeway(enforce.Leeway{Deep: true})
		l.Schedule().Set(0, forever(perMinute*allocator.Unit/180))
		return l
	}
	g, calls, tokens, used := hundred(t, tenant.FairConfig{}), slow(60, 1), slow(100_000, 3000), map[string]float64{}
	team := func(name string, rate float64, mean int64) *sender {
		return &sender{name: name, rate: rate, decide: twoBudgets(calls, tokens, [2]int64{1, 3000}, func() []int64 {
			cost := mean/2 + g.rng.Int64N(mean)
			used[name] += float64(cost)
			return []int64{1, cost}
		})}
	}
	all := []*sender{team("greedy", 3, 6000), team("busy", 0.3, 2000), team("small", 1.0/60, 2000), team("tiny", 1.0/120, 1000)}
	g.run(600, all...)
	clear(used)
	g.run(3*3600, all...)
	g.passes(0.99, all[2:]...)
	g.between("tokens of greedy to busy", used["greedy"]/used["busy"], 0.97, 1.08)
	part := (used["greedy"] + used["busy"] + used["small"] + used["tiny"]) / 6e6
	g.between("part of the tokens used", part, 0.99, 1.01)
	t.Attr("row", fmt.Sprintf("Four teams, one of them greedy, share 20 requests and 33,333 tokens per minute | "+
		"%.0f %% of the tokens are used. The two small teams get %d of %d calls.", 100*part, all[2].served+all[3].served, all[2].sent+all[3].sent))
}

func TestFairWithABucketOfOneRequest(t *testing.T) {
	g := newHarness(t, fairClass(tenant.FairConfig{}), forever(allocator.Unit/3))
	greedy, polite := &sender{name: "greedy", rate: 20}, &sender{name: "polite", rate: 20, polite: true}
	g.measure(3000, greedy, polite)
	g.between("polite to greedy", polite.got/greedy.got, 0.98, 1.02)
	g.between("part used", 3*total(greedy, polite), 0.9, 1)
}

func TestFairClassKeepsItsReservationAndBorrows(t *testing.T) {
	g := newHarness(t, enforce.LimiterConfig{Classes: 2, Revocable: true, Fair: []*tenant.FairConfig{{Keys: 10}, nil}}, perSecond(100, 50))
	all, other := append(moderateTenants(), &sender{name: "e", rate: 400}), &sender{name: "other class", class: 1, rate: 400}
	g.measure(100, append(all, other)...)
	g.gets(20, 1, all...)
	g.measure(100, all...)
	g.gets(30, 1, all...)
	g.measure(100, other)
	g.gets(150, 1, other)
}

func TestFairWithABoundOnEachTenant(t *testing.T) {
	cfg := fairClass(tenant.FairConfig{})
	cfg.Tenants = []enforce.TenantConfig{{Share: 500_000, Keys: 10}}
	g, greedy := newHarness(t, cfg, perSecond(100)), &sender{name: "greedy", rate: 400}
	g.measure(30, greedy)
	g.gets(50, 1, greedy)
	g.measure(100, append(moderateTenants(), greedy)...)
	g.gets(20, 1, greedy)
}

func TestFairAdmissionConvergesToDivisibleDRF(t *testing.T) {
	worst := 0.0
	for seed := range uint64(20) {
		rng, weights := rand.New(rand.NewPCG(seed, 3)), map[string]tenant.Weight{}
		capacity, tenants := []int64{200 + rng.Int64N(200), 2000 + rng.Int64N(2000)}, make([]drf.Tenant, 2+rng.IntN(4))
		for i := range tenants {
			tenants[i] = drf.Tenant{Cost: []int64{1 + rng.Int64N(9), 1 + rng.Int64N(99)}, Weight: 1 + rng.Int64N(4)}
			weights[fmt.Sprint(i)] = tenant.Weight(tenants[i].Weight) * tenant.UnitWeight
		}
		exact, err := drf.Divisible(capacity, tenants)
		if err != nil {
			t.Fatal(err)
		}
		cfg := fairClass(tenant.FairConfig{Weights: weights})
		g, second := newHarness(t, cfg, perSecond(capacity[0])), limiter(cfg, perSecond(capacity[1]))
		all, want := make([]*sender, len(tenants)), make([]float64, len(tenants))
		for i, tenant := range tenants {
			want[i], _ = exact[i].Float64()
			all[i] = &sender{name: fmt.Sprint(i), rate: want[i] * (1.5 + 3*rng.Float64()), decide: twoBudgets(g.l, second, [2]int64(tenant.Cost), func() []int64 { return tenant.Cost })}
		}
		g.measure(100, all...)
		for i, s := range all {
			off := math.Abs(s.got/want[i] - 1)
			worst = max(worst, off)
			if off > 0.02 {
				t.Errorf("seed %d, %v of %v: %.2f/s, want %.2f/s", seed, tenants[i], capacity, s.got, want[i])
			}
		}
	}
	t.Attr("row", fmt.Sprintf("20 random cases with two budgets | Within %.1f %% of exact dominant resource fairness", 100*worst))
}
