// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

// batch sends a burst of n requests every few seconds, and returns the fraction of the requests
// that is admitted.
func (g *harness) batch(r enforce.Request, n, times int, every int64, others ...*sender) float64 {
	passed := 0
	for range times {
		g.run(every, others...)
		for range n {
			if g.l.DecideRequest(g.now, &r, nil).OK {
				passed++
			}
		}
	}
	return float64(passed) / float64(n*times)
}

func TestFairStrideDecaysAfterLargeRequestsStop(t *testing.T) {
	g, others, idle := hundred(t, tenant.FairConfig{}), moderateTenants(), &sender{name: "idle", rate: 2000}
	g.run(20, append(others, &sender{name: "large", rate: 10, cost: 40})...)
	g.run(100, others...)
	g.run(10, append(others, idle)...)
	g.between("requests beyond its part", float64(idle.served-200), 0, 1.25*25+12)
}

func TestFairTenantKeepsItsNameInAFullTable(t *testing.T) {
	g, named := hundred(t, tenant.FairConfig{Keys: 8000}), int64(0)
	all := []*sender{{name: "steady", rate: 1}, {name: "greedy", rate: 200}, {rate: 20_000, decide: func(now int64, _ enforce.Request) bool {
		return g.l.DecideRequest(now, new(requestOf(fmt.Sprint(now), 1)), nil).OK
	}}}
	g.l.Schedule().Set(0, perSecond(100_000))
	sent := 0
	for range 20 {
		g.run(1, all...)
		sent += all[0].sent
		for _, u := range g.l.Tenants(0).Fair().Collect() {
			if u.Name == "steady" {
				named += u.Requests + u.Refusals
			}
		}
	}
	g.between("part counted by name", float64(named)/float64(sent), 0.9, 1)
}

func TestFairUnusedEarmarkIsChargedToTheTenant(t *testing.T) {
	g := newHarness(t, fairClass(tenant.FairConfig{}), forever(allocator.Unit/3))
	greedy, fickle := &sender{name: "greedy", rate: 20}, &sender{name: "fickle", rate: 1, flow: func(n int) tenant.Flow { return at(uint64(n), 0)(n) }}
	g.measure(3000, greedy, fickle)
	g.between("greedy, of its part", 6*greedy.got, 1.2, 2)
}

func TestFairEachSenderTakesOneRetrySlot(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	g.run(20, moderateTenants()...)
	told := func(key uint64) float64 {
		r := requestOf("e", 1)
		for r.Flow = at(key, 0)(0); g.l.DecideRequest(g.now, &r, nil).OK; {
		}
		return ticket(g.l, r).StaggeredRetryAfter(g.now).Seconds()
	}
	told(1)
	for range 200 {
		told(2)
	}
	g.between("Retry-After seconds of a sender beside a flood", told(3), 0, 1)
	for key := range uint64(200) {
		told(4 + key)
	}
	g.between("Retry-After seconds of a sender after 200 others", told(1000), 4, 10)
}

func TestFairRepeatsYieldToNewRequests(t *testing.T) {
	// In a tenant with several keys, an early retry is deprioritised only slightly. A larger
	// penalty would also rank the retry behind the requests of the tenant's other keys.
	for keys, minimum := range map[int]float64{1: 0.99, 2: 0.3} {
		g := hundred(t, tenant.FairConfig{})
		fresh := &sender{name: "e", rate: 4}
		all := append(moderateTenants(), fresh, &sender{name: "e", rate: 400, client: 7}, &sender{name: "e", rate: 40, flow: at(1, 0)})
		g.measure(100, all[:5+keys]...)
		g.passes(minimum, fresh)
	}
}

func TestFairPriorityCountsInATenantWithoutAnAccount(t *testing.T) {
	g := hundred(t, tenant.FairConfig{Keys: 10_000})
	for i := range 5000 {
		g.l.DecideRequest(0, new(requestOf(fmt.Sprint(i), 1)), nil)
	}
	urgent := &sender{name: "e", rate: 12, flow: fixedFlow(0, enforce.High)}
	g.measure(100, append(moderateTenants(), urgent, &sender{name: "e", rate: 400})...)
	g.passes(0.95, urgent)
}

func TestFairSmallTenantIsShownTokensBesideAGreedyOne(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	g.run(20, &sender{name: "greedy", rate: 400})
	g.between("tokens shown", float64(ticket(g.l, requestOf("small", 1)).Left(g.now).Remaining), 3, 100)
}

func TestFairUncontendedSmallTenantsRankLikeNewOnes(t *testing.T) {
	passed, sent := 0, 0
	forLimits(t, func(t *testing.T, p limitCase) {
		g, small := p.harness(t), &sender{name: "small", rate: p.rate / 5}
		for i := range 10 {
			g.run(int64(300/p.rate)+1, small)
			g.run(int64(30/p.rate)+1, small, &sender{name: fmt.Sprint(i), rate: 10 * p.rate})
			passed, sent = passed+small.served, sent+small.sent
		}
	})
	(&harness{T: t}).between("part admitted while a new flood begins", float64(passed)/float64(sent), 0.9, 1)
}

func TestFairFirstBatchOfASmallTenantPassesInALargeClass(t *testing.T) {
	g := newHarness(t, fairClass(tenant.FairConfig{}), perSecond(5000))
	g.between("part of the batch", g.batch(requestOf("small", 1), 100, 1, 5, &sender{name: "greedy", rate: 10_000}), 1, 1)
}

func TestFairBatchesOfAKeyOrAnAddressPassBesideTheirTenantsFlood(t *testing.T) {
	for _, flow := range []tenant.Flow{at(1, 1)(0), at(0, 1)(0)} {
		g, r := hundred(t, tenant.FairConfig{}), requestOf("flood", 1)
		r.Flow = flow
		g.between("part of the batches", g.batch(r, 40, 40, 1, &sender{name: "flood", rate: 300}), 0.9, 1)
	}
}

func TestFairPartsFollowWeightsThatAreFarApart(t *testing.T) {
	g := hundred(t, tenant.FairConfig{Weights: map[string]tenant.Weight{"heavy": 500 * tenant.UnitWeight}})
	light := &sender{name: "light", rate: 20}
	g.measure(300, light, &sender{name: "heavy", rate: 200})
	g.gets(0.2, 5, light)
}

func TestFairPartsAreEqualBesideRequestsThatTurnOutHuge(t *testing.T) {
	g, small, other := hundred(t, tenant.FairConfig{}), &sender{name: "small", rate: 200}, limiter(enforce.LimiterConfig{Classes: 1}, perSecond(1000))
	huge := twoBudgets(g.l, other, [2]int64{1, 1}, func() []int64 { return []int64{300, 1} })
	g.measure(300, small, &sender{name: "huge", rate: 20, decide: huge})
	g.gets(50, 5, small)
}

func TestFairEarmarkGraceIsAtMostTheRefillTime(t *testing.T) {
	cfg := fairClass(tenant.FairConfig{})
	cfg.Burst = 10 * time.Millisecond
	g, all := newHarness(t, cfg, perSecond(100)), []*sender{{name: "greedy", rate: 1000}, {name: "rare", rate: 0.5}}
	g.measure(40, all...)
	g.between("total", total(all...), 85, 101)
}

func TestFairReserveComesBackForATenantBesideClientsThatWait(t *testing.T) {
	g := hundred(t, tenant.FairConfig{})
	var waiting []*sender
	for i := range uint64(20) {
		waiting = append(waiting, &sender{name: fmt.Sprint(i % 2), rate: 50, client: 1 + i, polite: true})
	}
	g.run(30, waiting...)
	g.between("part of the batches", g.batch(requestOf("small", 1), 20, 60, 1, waiting...), 0.93, 1)
}

func TestFairSlowRetriesAreSpreadOverFourRequests(t *testing.T) {
	g, r := limitCase{0.1, time.Minute, 0}.harness(t), requestOf("a", 1)
	var told []float64
	for len(told) < 4 {
		if !g.l.DecideRequest(0, &r, nil).OK {
			told = append(told, ticket(g.l, r).StaggeredRetryAfter(0).Seconds())
		}
	}
	g.between("seconds from the first retry to the fourth", told[3]-told[0], 29, 30)
}
