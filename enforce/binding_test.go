package enforce

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// bounded returns a ticket of a tenant that is limited to units per period, in a class with the
// given rate.
func bounded(class allocator.Rate, units int64, period time.Duration) *Ticket {
	each := TenantConfig{Keys: 10, Rate: allocator.Rate(units * 1e6 / int64(period/time.Second)), Period: period}
	l := NewLimiter(LimiterConfig{Classes: 1, Cores: 1, Tenants: []TenantConfig{each}}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: class * 1e6, Classes: []allocator.Rate{class * 1e6}}})
	return &Ticket{Limiter: l, Request: Request{Cost: 1, Tenant: 7}}
}

func TestClassLimitIsReportedOnlyIfTheTenantReachesItFirst(t *testing.T) {
	const now = 2 * int64(time.Second)
	for name, c := range map[string]struct {
		class        allocator.Rate
		each, others int64 // each is the tenant's limit per minute; others is the units that other tenants have just taken
		limit        string
		left         int64
	}{
		"the class has more":                 {1000, 100, 0, "each", 99},
		"it has less, but refills faster":    {50, 100, 0, "each", 99},
		"it is running out":                  {50, 100, 40, "", 9},
		"it is running out, but has more":    {1000, 100, 800, "each", 99},
		"it is slower than the tenant's own": {10, 6000, 0, "", 9},
	} {
		ticket := bounded(c.class, c.each, time.Minute)
		ticket.Limiter.Decide(now, 0, c.others)
		ticket.Decide(now)
		if got := ticket.Binding(now); got.Name != c.limit || got.Remaining != c.left {
			t.Errorf("%s: %+v, want %d of %q", name, got, c.left, c.limit)
		}
	}
}

func TestAWaitOfHoursIsReportedInFull(t *testing.T) {
	now, ticket := 2*int64(time.Second), bounded(100, 2, 24*time.Hour)
	for ticket.Decide(now) {
	}
	wait := ticket.Binding(now).Reset
	if ticket.Decide(now+int64(wait-time.Minute)) || !ticket.Decide(now+int64(wait)) {
		t.Errorf("reported wait %v", wait)
	}
}

func TestOfSeveralChargesTheOneThatStopsTheClientBinds(t *testing.T) {
	ordered := []struct { // most restrictive first
		binding.Limit
		cost int64
	}{
		{binding.Limit{Cause: cause.Blocked}, 1},
		{binding.Limit{Cause: cause.Allowance, Reset: time.Hour}, 1},
		{binding.Limit{Cause: cause.Class, Reset: time.Second}, 1},
		{binding.Limit{Cause: cause.Budget, Remaining: 10}, 1},
		{binding.Limit{Remaining: 4000, Reset: time.Minute}, 2000},
		{binding.Limit{Remaining: 3}, 1},
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := Binds(&a.Limit, a.cost, &b.Limit, b.cost); got != (i < j) {
				t.Errorf("%+v before %+v: %v", a, b, got)
			}
		}
	}
}
