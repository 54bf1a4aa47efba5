// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/tier"
)

func TestFairCollectCountsEveryKindOfDecision(t *testing.T) {
	l, r := limiter(fairClass(tenant.FairConfig{}), perSecond(100)), requestOf(strings.Repeat("x", 200), 60)
	r.Client = 7
	restored(l, r, l.DecideRequest(1e9, &r, nil)).Adjust(1e9, 5)
	l.DecideRequest(1e9, &r, nil) // refused
	l.DecideRequest(1e9, &r, nil) // a repeat
	ticket(l, r).Offer(1e9)
	queued := waiter(l, requestOf(r.Name, 60))
	queued.Decide(1e9) // refused, and not counted
	queued.Decide(3e9)
	refund(l, r, l.DecideRequest(5e9, &r, nil))
	var got []tenant.Use
	for range 2 {
		got = append(got, l.Tenants(0).Fair().Collect()...)
	}
	want := tenant.Use{Name: tenant.Label(r.Name), Requests: 3, Used: 125, Refusals: 2, Refused: 120, Demand: 245}
	if len(got) != 1 || got[0] != want || len(want.Name) > 64 || want.Name == tenant.Label(r.Name+"y") {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestFairRulesApplyAtOnceAndSurviveASuccessor(t *testing.T) {
	g, s := hundred(t, tenant.FairConfig{}), moderateTenants()
	s[0].rate = 200
	g.run(10, s...)
	limit := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(10))
	setRules(t, g.l, map[string]tenant.Rule{"a": {Weight: 3000}, "b": {Limit: limit.Buckets()}})
	g.l = g.l.Succeed(g.now, fairClass(tenant.FairConfig{Weights: map[string]tenant.Weight{"c": 500}}), []int{0}, perSecond(100))
	g.measure(100, s...)
	for i, part := range []float64{60, 10, 10, 20} {
		g.gets(part, 1, s[i])
	}
	g.between("refused by the limit, a second", float64(offered(g.l, 0).Excess)/110, 28, 32)
	setRules(t, g.l, map[string]tenant.Rule{"a": {Weight: 1}})
	g.run(2, s...)
	setRules(t, g.l, nil) // the tenant got far ahead in the fair order under the tiny weight; that must not persist
	g.measure(30, s...)
	g.gets(s[3].got, 2, s[:2]...)
}

func TestFairHeavyTenantsKeepTheirNamesInAFloodOfNames(t *testing.T) {
	l, sums := limiter(fairClass(tenant.FairConfig{Keys: 10_000}), perSecond(1e9)), used{}
	for i := range 100_000 {
		name := strconv.Itoa(i)
		if i%50 == 0 && i >= 10_000 {
			name = "heavy"
		}
		l.DecideRequest(1e9, new(requestOf(name, 1)), nil)
		if i%5000 == 0 {
			sums.collect(l)
		}
	}
	rules, closed := map[string]tenant.Rule{}, enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	for i := range tenant.MaxRules {
		rules[strconv.Itoa(99_000+i)] = tenant.Rule{Limit: closed.Buckets()}
	}
	setRules(t, l, rules)
	for name := range rules {
		if v := l.DecideRequest(1e9, new(requestOf(name, 1)), nil); v.Reason != enforce.TenantEmpty {
			t.Fatalf("%s: %v, although its limit is 0", name, v.Reason)
		}
	}
	sums.collect(l)
	if sums["(all)"] != 100_000 || sums["heavy"] < 1700 {
		t.Errorf("%d units in all and %d of the heavy tenant, want 100000 and nearly 1800", sums["(all)"], sums["heavy"])
	}
}

func TestFairBusyTenantIsNotEvictedFromAFullTable(t *testing.T) {
	g := hundred(t, tenant.FairConfig{Keys: 16})
	busy := append(moderateTenants(), &sender{name: "e", rate: 400})
	visitors := &sender{name: "visitors", rate: 25, decide: func(now int64, _ enforce.Request) bool {
		return g.l.DecideRequest(now, new(requestOf(fmt.Sprint(now), 1)), nil).OK
	}}
	g.measure(200, append(busy, visitors)...)
	g.gets((100-visitors.got)/5, 1, busy...)
}

func TestFairMillionTenantsFitIn32MB(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	l := limiter(fairClass(tenant.FairConfig{Keys: 1e6}), perSecond(1e9))
	runtime.ReadMemStats(&after)
	g := hundred(t, tenant.FairConfig{})
	g.between("MB", float64(after.TotalAlloc-before.TotalAlloc)/1e6, 0, 32)
	tenants := 1_000_000
	if !tier.Full() {
		tenants /= 20
	}
	for range tenants {
		l.DecideRequest(1e9, &enforce.Request{Cost: 1, Tenant: g.rng.Uint64()}, nil)
	}
	_, evicted := l.Tenants(0).Counts()
	g.between("percent evicted", float64(evicted)/1e4, 0, 2)
}

func TestFairDecisionsDoNotAllocate(t *testing.T) {
	l := limiter(fairClass(tenant.FairConfig{RetryBudget: 2e6}), perSecond(100))
	r, now := requestOf(strings.Repeat("x", 100), 1), int64(0)
	setRules(t, l, map[string]tenant.Rule{r.Name: {Limit: limiter(enforce.LimiterConfig{Classes: 1}, perSecond(90)).Buckets()}})
	if n := testing.AllocsPerRun(10, func() {
		for i := range uint64(500) {
			now += ms
			r.Client, r.Flow = 1+i%5, enforce.FlowOf(uint64(now), enforce.High)
			restored(l, r, l.DecideRequest(now, &r, nil)).Adjust(now, 1)
			ticket(l, r).StaggeredRetryAfter(now)
			l.DecideRequest(now, &enforce.Request{Cost: 1, Tenant: uint64(now), Name: "new"}, nil)
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestParsePriority(t *testing.T) {
	for want, texts := range map[enforce.Priority][]string{
		enforce.High:   {"high", "HIGH", "u=0", "i, u=2", "u=7,u=1"},
		enforce.Low:    {"low", "u=4, i", " u=7"},
		enforce.Normal: {"", "u=3", "u=8", "u=10", "u=", "u=-", "highest", "\xff"},
	} {
		for _, text := range texts {
			if got := enforce.ParsePriority(text); got != want {
				t.Errorf("%q: %d, want %d", text, got, want)
			}
		}
	}
}
