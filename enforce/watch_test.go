package enforce_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// The control loop does not read a watched limiter, so a missing signal would hide demand from it.
func TestEveryUseOfAWatchedLimiterRaisesItsSignal(t *testing.T) {
	type limiter = *enforce.Limiter
	full, empty := func() limiter { return plain(100, 100) }, func() limiter { return plain(0, 0) }
	shared := func() limiter { return fair(enforce.LimiterConfig{}, nil) }
	one := enforce.Request{Cost: 1, Tenant: 7, Name: "acme"}
	waiting := func(l limiter) *enforce.Ticket {
		ticket := &enforce.Ticket{Limiter: l, Request: acme(1), Waits: true}
		ticket.Decide(now)
		return ticket
	}
	limitOfTenant := func(l limiter) limiter { return fair(enforce.LimiterConfig{}, l) }
	for name, c := range map[string]struct {
		watched func() limiter
		use     func(limiter)
	}{
		"admission":                  {full, func(l limiter) { l.Decide(now, 0, 1) }},
		"refusal":                    {empty, func(l limiter) { l.Decide(now, 0, 1) }},
		"admission of a client":      {full, func(l limiter) { l.DecideRequest(now, &enforce.Request{Cost: 1, Client: 9}, nil) }},
		"refusal of a client":        {empty, func(l limiter) { l.DecideRequest(now, &enforce.Request{Cost: 1, Client: 9}, nil) }},
		"bounded tenant":             {bounded, func(l limiter) { l.DecideRequest(now, &one, nil) }},
		"excess of a tenant":         {bounded, func(l limiter) { l.DecideRequest(now, &enforce.Request{Cost: 50, Tenant: 7}, nil) }},
		"fair tenant":                {shared, func(l limiter) { l.DecideRequest(now, &one, nil) }},
		"offer":                      {full, func(l limiter) { (&enforce.Ticket{Limiter: l, Request: one}).Offer(now) }},
		"admission after a wait":     {full, func(l limiter) { waiter(l, one).Decide(now) }},
		"corrected cost":             {full, func(l limiter) { restored(l, one, enforce.Verdict{OK: true}).Adjust(now, 5) }},
		"report of a proxy":          {full, func(l limiter) { l.Report(0, 1, 0) }},
		"excess at a proxy":          {bounded, func(l limiter) { l.ReportExcess(0, 1) }},
		"request for a quota":        {full, func(l limiter) { l.Schedule().Delegable(now, 0, "proxy", now+sec) }},
		"reserved quota":             {full, func(l limiter) { l.Schedule().Reserve(now, 1, now+sec) }},
		"queue":                      {empty, func(l limiter) { waiting(l).ReportWaiting(now, time.Second, 1, 1) }},
		"queue before the start":     {empty, func(l limiter) { waiting(l).ReportWaitingCold(now) }},
		"fetch":                      {empty, func(l limiter) { waiting(l).BeginFetch(&enforce.Fetch{}, time.Second) }},
		"tenant's limit admits":      {full, func(l limiter) { limitOfTenant(l).DecideRequest(now, &one, nil) }},
		"tenant's limit refuses":     {empty, func(l limiter) { limitOfTenant(l).DecideRequest(now, &one, nil) }},
		"queue for a tenant's limit": {empty, func(l limiter) { waiting(limitOfTenant(l)).ReportWaiting(now, time.Second, 1, 1) }},
		"fetch for a tenant's limit": {empty, func(l limiter) { waiting(limitOfTenant(l)).BeginFetch(&enforce.Fetch{}, time.Second) }},
	} {
		l, signals := c.watched(), sharedbucket.NewSignals(100)
		if !l.Savings().Watch(signals.Of(70, nil)) {
			t.Fatalf("%s: an unused limiter cannot be watched", name)
		}
		l.Quota(now, 0)
		l.Counts(make([]enforce.Counts, 1))
		if got := slices.Collect(signals.Take()); got != nil {
			t.Errorf("%s: reading the limiter raises the signals %v", name, got)
		}
		c.use(l)
		if got := slices.Collect(signals.Take()); !slices.Equal(got, []int{70}) {
			t.Errorf("%s: got the signals %v, want 70", name, got)
		}
	}
}

func TestALimiterCannotBeWatchedWhileCoresHoldItsTokens(t *testing.T) {
	l := oneClass(enforce.LimiterConfig{Cores: 2}, 10_000_000, 10_000_000)
	for range 10_000 {
		l.Decide(now, 0, 1)
	}
	if l.Savings().Watch(sharedbucket.NewSignals(1).Of(0, nil)) {
		t.Error("the limiter is watched, although its fastest path raises no signal")
	}
}
