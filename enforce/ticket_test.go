package enforce_test

import (
	"math"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
)

const now = 5 * sec // when all buckets are full

// oneClass returns a limiter of one class, with the rates of the budget and of the class.
func oneClass(cfg enforce.LimiterConfig, total, class allocator.Rate) *enforce.Limiter {
	cfg.Classes = 1
	l := enforce.NewLimiter(cfg, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: total * allocator.Unit, Classes: []allocator.Rate{class * allocator.Unit}}})
	return l
}

func plain(total, class allocator.Rate) *enforce.Limiter {
	return oneClass(enforce.LimiterConfig{}, total, class)
}

func bounded() *enforce.Limiter {
	return oneClass(enforce.LimiterConfig{Tenants: []enforce.TenantConfig{{Rate: 5 * allocator.Unit, Keys: 4}}}, 100, 100)
}

// fair returns a limiter with a fair class. If limit is not nil, it is the limit of the tenant
// acme.
func fair(cfg enforce.LimiterConfig, limit *enforce.Limiter) *enforce.Limiter {
	cfg.Fair = []*tenant.FairConfig{{Keys: 4}}
	l := oneClass(cfg, 100, 100)
	var rule tenant.Rule
	if limit != nil {
		rule.Limit = limit.Buckets()
	}
	l.Tenants(0).Fair().SetRules(map[string]tenant.Rule{"acme": rule})
	return l
}

func allowing(units int64) enforce.LimiterConfig {
	a, p := &bucket.Allowance{}, &bucket.Purse{}
	p.Add(units)
	a.Set([]bucket.Window{{{Purse: p, Until: math.MaxInt64}}})
	return enforce.LimiterConfig{Allowance: a}
}

func acme(cost int64) enforce.Request { return enforce.Request{Cost: cost, Tenant: 7, Name: "acme"} }

func TestARefusalCarriesItsCause(t *testing.T) {
	none := enforce.LimiterConfig{}
	// repeating returns a limiter that has refused client 9, and has earned one token since.
	repeating := func() *enforce.Limiter {
		l := plain(100, 100)
		l.Decide(now-sec/50, 0, 100)
		l.DecideRequest(now-sec/50, &enforce.Request{Cost: 1, Client: 9}, nil)
		return l
	}
	for _, tc := range []struct {
		name   string
		l      func() *enforce.Limiter
		r      enforce.Request // sent until it is refused
		want   cause.Cause
		reason enforce.Reason
	}{
		{"class", func() *enforce.Limiter { return plain(100, 10) }, acme(1), cause.Class, enforce.ClassEmpty},
		{"budget", func() *enforce.Limiter { return plain(10, 100) }, acme(1), cause.Budget, enforce.BudgetEmpty},
		{"no share", func() *enforce.Limiter { return plain(0, 0) }, acme(1), cause.NoShare, enforce.NoShare},
		{"above the bucket", func() *enforce.Limiter { return plain(10, 10) }, acme(11), cause.TooLarge, enforce.CostOverBurst},
		{"above any bucket", bounded, acme(enforce.MaxCost + 1), cause.TooLarge, enforce.CostOverBurst},
		{"no cost", bounded, acme(0), cause.BadCost, enforce.BadCost},
		{"no class", bounded, enforce.Request{Class: 1, Cost: 1}, cause.UnknownClass, enforce.UnknownClass},
		{"each", bounded, acme(1), cause.Each, enforce.TenantEmpty},
		{"above each", bounded, acme(6), cause.TooLargeForTenant, enforce.CostOverBurst},
		{"allowance", func() *enforce.Limiter { return oneClass(allowing(3), 100, 100) }, acme(1), cause.Allowance, enforce.BudgetEmpty},
		{"allowance of a fair class", func() *enforce.Limiter { return fair(allowing(30), nil) }, acme(1), cause.Allowance, enforce.BudgetEmpty},
		{"fair share", func() *enforce.Limiter { return fair(none, nil) }, acme(1), cause.FairShare, enforce.ClassEmpty},
		{"a fair class without tokens", func() *enforce.Limiter { return fair(none, nil) }, acme(60), cause.Class, enforce.ClassEmpty},
		{"repeat", repeating, enforce.Request{Cost: 1, Client: 9}, cause.Repeat, enforce.ClassEmpty},
		{"a repeat without tokens", repeating, enforce.Request{Cost: 3, Client: 9}, cause.Class, enforce.ClassEmpty},
		{"tenant's limit", func() *enforce.Limiter { return fair(none, plain(5, 5)) }, acme(1), cause.TenantLimit, enforce.TenantEmpty},
		{"above the tenant's limit", func() *enforce.Limiter { return fair(none, plain(5, 5)) }, acme(6), cause.TooLargeForTenant, enforce.CostOverBurst},
		{"tenant's allowance", func() *enforce.Limiter { return fair(none, oneClass(allowing(3), 50, 50)) }, acme(1), cause.TenantAllowance, enforce.TenantEmpty},
	} {
		for _, n := range []int{1, 2} { // with one ticket the take step sets the cause; with two tickets the check step does
			ts := []enforce.Ticket{{Limiter: tc.l(), Request: tc.r}, {Limiter: plain(1000, 1000), Request: acme(1)}}[:n]
			for i := 0; i < 200 && enforce.DecideAll(now, ts); i++ {
			}
			if got := ts[0].Cause(); got != tc.want || enforce.Reason(got.Reason()) != tc.reason || ts[0].OK() || ts[0].From() != -1 {
				t.Errorf("%s, %d tickets: %v (%v), want %v (%v)", tc.name, n, got, enforce.Reason(got.Reason()), tc.want, tc.reason)
			}
			if n == 2 && (ts[1].Cause() != cause.Sibling || enforce.Reason(ts[1].Cause().Reason()) != enforce.Sibling) {
				t.Errorf("%s: the other ticket has %v", tc.name, ts[1].Cause())
			}
		}
	}
}

// A streaming response may keep its ticket for minutes, during which the tenant can be evicted.
func TestATicketWhoseTenantWasEvictedChargesNobodyElse(t *testing.T) {
	l := bounded()
	held := enforce.Ticket{Limiter: l, Request: acme(1)}
	held.Decide(sec)
	others := make([]enforce.Ticket, 8) // these tenants fill the table
	for i := range others {
		others[i] = enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 1, Tenant: uint64(100 + i)}}
		others[i].Decide(2 * sec)
	}
	held.Adjust(now, 50)
	for i := range others {
		if got := others[i].Left(now).Remaining; got != 5 {
			t.Errorf("tenant %d has %d tokens, want 5", i, got)
		}
	}
}

func TestATicketFollowsItsTenantIntoASuccessor(t *testing.T) {
	cfg := enforce.LimiterConfig{Classes: 2, Fair: []*tenant.FairConfig{nil, {Keys: 64}}}
	l := fair(enforce.LimiterConfig{}, nil)
	ts := []enforce.Ticket{{Limiter: l, Request: acme(1)}}
	enforce.DecideAll(now, ts)
	next := l.Succeed(now, cfg, []int{-1, 0}, []bucket.Step{{Until: math.MaxInt64, Total: 100e6, Classes: []allocator.Rate{0, 100e6}}})
	enforce.AdjustAll(now, ts, []int64{30})
	used := map[string]int64{}
	for _, u := range next.Tenants(1).Fair().Collect() {
		used[u.Name] += u.Used
	}
	if left := next.Quota(now, 1).Tokens; used["acme"] != 30 || left != 70 {
		t.Errorf("used %v with %d tokens left, want 30 by acme and 70", used, left)
	}
}

func TestTicketsAllocateNothing(t *testing.T) {
	a, b := fair(enforce.LimiterConfig{}, plain(50, 50)), bounded()
	at, admitted := now, 0
	allocs := testing.AllocsPerRun(1000, func() {
		at += sec / 20
		r := acme(1)
		r.Client = 9
		ts := []enforce.Ticket{{Limiter: a, Request: r}, {Limiter: b, Request: r}}
		if enforce.DecideAll(at, ts) {
			enforce.AdjustAll(at, ts, []int64{2, 1})
			admitted++
		}
		ts[0].StaggeredRetryAfter(at)
		ts[0].Left(at)
	})
	if allocs != 0 || admitted == 0 || admitted > 900 {
		t.Errorf("%v allocations, with %d of 1000 calls admitted", allocs, admitted)
	}
}

// Persistent early retries are refused without a check for a short time, with or without a ticket.
func TestAFloodOfRepeatsKeepsTheCauseOfItsRefusal(t *testing.T) {
	for want, front := range map[cause.Cause]*enforce.Limiter{cause.Class: plain(100, 10), cause.Budget: plain(10, 100)} {
		l, r := front, enforce.Request{Cost: 1, Client: 9}
		paid := front.Decide(now, 0, 10)
		l.DecideRequest(now, &r, nil)
		refund(front, enforce.Request{Class: int(paid.From), Cost: 10}, paid) // so that the buckets have cached no refusal
		front.Decide(now, 0, 10)
		for i := range 4 {
			ticket := enforce.Ticket{Limiter: l, Request: r}
			ticket.Decide(now)
			if ticket.Cause() != want {
				t.Errorf("repeat %d: %v, want %v", i, ticket.Cause(), want)
			}
		}
		if got := l.DecideRequest(now, &r, nil).Cause; got != want {
			t.Errorf("without a ticket: %v, want %v", got, want)
		}
	}
}
