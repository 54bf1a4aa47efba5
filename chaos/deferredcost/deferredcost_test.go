package deferredcost

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	perSecond = 1000          // the rate of every limit in these tests
	burst     = 3 * perSecond // the bucket size of a budget that is configured per minute
)

func budgetFile(tenants string, setting bool) string {
	return fmt.Sprintf(`budgets: [{name: llm, limit: 60k tokens/min, classes: [{name: all, reserve: 100%%%s}]}]
envoy:
  - name: e
    listen: 127.0.0.1:1
    on_unknown: deny
    domains: [{name: ai, budget: llm, rules: [{match: {user: "*"}, tenant: user, costs_afterwards: %v}]}]
`, tenants, setting)
}

func keyFile(kind string, setting bool) string {
	return fmt.Sprintf(`key_limits: [{name: per-user, per: {descriptor: user}, limit: 30000/30s%s}]
envoy: [{name: e, listen: 127.0.0.1:1, domains: [{name: ai, costs_afterwards: %v}]}]
`, kind, setting)
}

// flood returns a client that sends calls of the given cost at four times the limit or more.
func flood(cost int64, nodes int) *client {
	return &client{name: "a", cost: cost, nodes: nodes, gap: min(time.Duration(cost)*time.Second/(4*perSecond), time.Second)}
}

// lengthFor returns a test duration that is a whole number of windows, and in which the limit
// allows at least a dozen calls of the given cost.
func lengthFor(cost int64) time.Duration {
	switch {
	case cost > 10_000:
		return 4 * time.Minute
	case cost > 1000:
		return 2 * time.Minute
	}
	return 30 * time.Second
}

// checkFlood runs the flooding client u and compares its usage with the limit. saved is the number
// of tokens that the limiter may hold at the start.
func checkFlood(t *testing.T, c *cluster, u *client, saved int64) {
	t.Helper()
	length := lengthFor(u.cost)
	c.run(length, u)
	limit := int64(length.Seconds()) * perSecond
	t.Logf("used %d of %d, %d in flight", u.used, limit, u.inFlight())
	if u.used > limit+saved+u.inFlight() || u.used < limit*85/100 {
		t.Errorf("used %d; want 85 %% of %d, up to that with %d saved and %d in flight", u.used, limit, saved, u.inFlight())
	}
}

func eachCost(t *testing.T, test func(t *testing.T, cost int64, nodes int)) {
	for _, nodes := range []int{1, 3} {
		for _, cost := range []int64{50, 2000, 20_000} {
			t.Run(fmt.Sprintf("%d nodes, cost %d", nodes, cost), func(t *testing.T) { test(t, cost, nodes) })
		}
	}
}

func TestABudgetHoldsWhenCostsComeAfterwards(t *testing.T) {
	eachCost(t, func(t *testing.T, cost int64, nodes int) {
		checkFlood(t, withBudget(t, nodes, budgetFile("", true)), flood(cost, nodes), burst)
	})
}

func TestAKeyLimitHoldsWhenCostsComeAfterwards(t *testing.T) {
	eachCost(t, func(t *testing.T, cost int64, nodes int) {
		synctest.Test(t, func(t *testing.T) {
			u := flood(cost, nodes)
			u.reportsToAnyNode = true
			checkFlood(t, withKeys(t, nodes, keyFile("", true)), u, 0)
		})
	})
}

func TestEveryKindOfKeyLimitChargesACostAfterACheckOfOne(t *testing.T) {
	for _, kind := range []string{", strict: true", ", window: sliding", ", burst: 1000"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := flood(2000, 3)
				u.check, u.reportsToAnyNode = 1, true
				checkFlood(t, withKeys(t, 3, keyFile(kind, true)), u, 1000)
			})
		})
	}
}

func TestWithoutTheSettingTheLimitIsOverspentAndTheFrontendReportsIt(t *testing.T) {
	overspends := func(t *testing.T, c *cluster) {
		u := flood(20_000, 1)
		c.run(time.Minute, u)
		t.Logf("used %d", u.used)
		if u.used < 10*60*perSecond || c.frontends[0].Unbooked() != "ai" {
			t.Errorf("used %d, and the frontend reports %q", u.used, c.frontends[0].Unbooked())
		}
	}
	overspends(t, withBudget(t, 1, budgetFile("", false)))
	synctest.Test(t, func(t *testing.T) { overspends(t, withKeys(t, 1, keyFile("", false))) })
}

func TestTheOneBusyNodeGetsTheWholeBudget(t *testing.T) {
	for _, cost := range []int64{50, 2000, 20_000} {
		checkFlood(t, withBudget(t, 3, budgetFile("", true)), flood(cost, 1), burst)
	}
}

func TestACostMayGoToAnotherNodeThanItsCheck(t *testing.T) {
	for _, cost := range []int64{50, 2000, 20_000} {
		u := flood(cost, 3)
		u.reportsToAnyNode = true
		checkFlood(t, withBudget(t, 3, budgetFile("", true)), u, burst)
	}
}

func TestAnIdleNodePaysItsDebtWhileAnotherIsFlooded(t *testing.T) {
	c := withBudget(t, 3, budgetFile("", true))
	c.call(2, "b", 20_000)
	c.run(time.Minute, flood(2000, 1))
	if debt := c.debt(2); debt > 0 {
		t.Errorf("a minute later it owes %d", debt)
	}
}

func TestATenantsBoundHoldsAlthoughEachCostIsAboveItsBucket(t *testing.T) {
	u := flood(2000, 1)
	withBudget(t, 1, budgetFile(", tenants: {each: 6000 tokens/min per node}", true)).run(5*time.Minute, u)
	if most := 30_000 + 6000 + u.inFlight(); u.used > most || u.used < 27_000 {
		t.Errorf("used %d, want 27000 to %d", u.used, most)
	}
}

func TestAGreedyTenantOfAFairClassLeavesAModestOneItsPart(t *testing.T) {
	greedy, modest := &client{name: "a", cost: 500, nodes: 1, gap: 100 * time.Millisecond}, &client{name: "b", cost: 500, nodes: 1, gap: time.Second}
	file := strings.Replace(budgetFile(", tenants: {fair: true}", true), "classes:", "burst: 10s, classes:", 1)
	withBudget(t, 1, file).run(2*time.Minute, greedy, modest)
	t.Logf("greedy %d, modest %d", greedy.used, modest.used)
	if modest.used < greedy.used*2/3 {
		t.Errorf("the greedy one used %d, the modest one %d", greedy.used, modest.used)
	}
}
