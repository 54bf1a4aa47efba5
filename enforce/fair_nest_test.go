// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"fmt"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

func at(key, address uint64) func(int) tenant.Flow {
	return func(int) tenant.Flow { return enforce.FlowOf(key, enforce.Normal).From(address) }
}

func together() tenant.FairConfig {
	return tenant.FairConfig{Together: true, Weights: map[string]tenant.Weight{"a": 1000, "b": 1000, "c": 1000, "d": 1000}}
}

func withEach(t *testing.T, fair tenant.FairConfig, percent int64) *harness {
	cfg := fairClass(fair)
	cfg.Tenants = []enforce.TenantConfig{{Share: percent * 10_000, Keys: 100}}
	return newHarness(t, cfg, perSecond(100))
}

// In every case, tenant e is limited to 20 requests per second, each time by a different mechanism.
func TestFairTenantOverKeyOverAddress(t *testing.T) {
	for name, setUp := range map[string]func(*testing.T) (*harness, []*sender){
		"the class": func(t *testing.T) (*harness, []*sender) {
			return newHarness(t, fairClass(tenant.FairConfig{}), perSecond(20)), nil
		},
		"rivals":   func(t *testing.T) (*harness, []*sender) { return hundred(t, tenant.FairConfig{}), moderateTenants() },
		"together": func(t *testing.T) (*harness, []*sender) { return hundred(t, together()), moderateTenants() },
		"each":     func(t *testing.T) (*harness, []*sender) { return withEach(t, tenant.FairConfig{}, 20), nil },
		"its limit": func(t *testing.T) (*harness, []*sender) {
			g := hundred(t, tenant.FairConfig{})
			setRules(t, g.l, map[string]tenant.Rule{"e": {Limit: limiter(enforce.LimiterConfig{Classes: 1}, perSecond(20)).Buckets()}})
			return g, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, rivals := setUp(t)
			flood, busy := &sender{name: "e", rate: 200, flow: at(1, 1)}, &sender{name: "e", rate: 10, flow: at(1, 2)}
			smallAddress, smallKey := &sender{name: "e", rate: 1, client: 1, flow: at(1, 3)}, &sender{name: "e", rate: 1, client: 1, flow: at(2, 1)}
			roaming := &sender{name: "e", rate: 100, flow: func(n int) tenant.Flow { return at(3, g.rng.Uint64())(n) }}
			keyless := &sender{name: "e", rate: 30}
			g.measure(200, append(rivals, flood, busy, smallAddress, smallKey, roaming, keyless)...)
			key := (20 - smallKey.got) / 3
			g.gets(20, 1, rivals...)
			g.gets(key, 2, roaming, keyless)
			g.gets((key-smallAddress.got)/2, 2, flood, busy)
			g.passes(0.98, smallAddress, smallKey)
		})
	}
}

func TestFairAnonymousClientsGainNothingByKeysOrPriority(t *testing.T) {
	for _, names := range [][2]string{{"", ""}, {"x", "y"}, {"", "y"}} {
		g := hundred(t, together())
		modest := &sender{name: names[0], rate: 100, flow: at(0, 1)}
		pushy := &sender{name: names[1], rate: 400, flow: func(int) tenant.Flow { return enforce.FlowOf(g.rng.Uint64(), enforce.High).From(2) }}
		g.measure(150, modest, pushy)
		g.gets(50, 1, modest, pushy)
	}
}

func TestFairMergedNamesShareOneBucket(t *testing.T) {
	g := withEach(t, together(), 10)
	second := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(1000))
	all := []*sender{
		{name: "a", rate: 40},
		{name: "small", rate: 0.2},
		{name: "no name", rate: 40, decide: func(now int64, _ enforce.Request) bool { return g.l.Decide(now, 0, 1).OK }},
		{name: "measured", rate: 40, cost: 2, decide: twoBudgets(g.l, second, [2]int64{1, 1}, func() []int64 { return []int64{2, 1} })},
	}
	for i := range 8 {
		all = append(all, &sender{name: fmt.Sprint(i), rate: float64(5 + 5*i)})
	}
	g.measure(300, all...)
	g.gets(10, 1, all[0])
	g.between("all that are not listed", total(all[1:]...), 9.9, 10.1)
	g.passes(0.98, all[1])
	g.gets((10-all[1].got)/10, 3, all[2:]...)
}

func TestFairRetryBudgetHitsOnlyTheSender(t *testing.T) {
	for name, hammer := range map[string]*sender{
		"another name": {name: "x"}, "another key": {name: "y", flow: at(1, 0)}, "a forger": {name: "y", flow: at(0, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := together()
			cfg.RetryBudget, hammer.rate = 2e6, 400
			g, all, neighbour := hundred(t, cfg), append(moderateTenants(), hammer), &sender{name: "y", rate: 12}
			g.measure(60, all...)
			g.between("hammer", hammer.got, 0, 2)
			g.measure(60, append(all, neighbour)...)
			g.passes(0.99, neighbour)
		})
	}
}
