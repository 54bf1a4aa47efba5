package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
)

func ticketOf(l *enforce.Limiter, cost int64) enforce.Ticket {
	return enforce.Ticket{Limiter: l, Request: acme(cost)}
}

// decided returns a ticket of the tenant acme after its decision.
func decided(l *enforce.Limiter, cost int64) *enforce.Ticket {
	ticket := ticketOf(l, cost)
	ticket.Decide(now)
	return &ticket
}

// tokensOf returns the whole units of the first class, which are negative in debt.
func tokensOf(l *enforce.Limiter) int64 {
	tokens, _ := l.Savings().Level(now, 0)
	return tokens / int64(allocator.Unit)
}

// usageOf returns acme's usage of a fair class since the last call.
func usageOf(l *enforce.Limiter) (sum tenant.Use) {
	for _, u := range l.Tenants(0).Fair().Collect() {
		if u.Name == "acme" {
			sum.Used, sum.Demand, sum.Refused, sum.Surcharge = sum.Used+u.Used, sum.Demand+u.Demand, sum.Refused+u.Refused, sum.Surcharge+u.Surcharge
		}
	}
	return sum
}

// daily returns a configuration with an allowance of 1,000 units whose day ends an hour from now, and
// the node's balance. No other node has any units left.
func daily(units int64) (enforce.LimiterConfig, *bucket.Purse) {
	a, p := &bucket.Allowance{}, &bucket.Purse{}
	p.Add(units)
	p.SetWhole(bucket.Whole{Per: "day", Amount: 1000, Length: 24 * time.Hour, Sure: true})
	a.Set([]bucket.Window{{{Purse: p, Until: now + int64(time.Hour)}}})
	return enforce.LimiterConfig{Allowance: a}, p
}

func dailyConfig(units int64) enforce.LimiterConfig {
	cfg, _ := daily(units)
	return cfg
}

func TestEachCorrectionOfAPaidTicketReachesItsOwnSetOfLimits(t *testing.T) {
	type charged struct{ class, allowance, tenantLimit, usage int64 }
	for name, c := range map[string]struct {
		correct func(ts []enforce.Ticket)
		want    charged
	}{
		"refund":             {enforce.RefundAll, charged{}},
		"a higher cost":      {func(ts []enforce.Ticket) { ts[0].Adjust(now, 5) }, charged{15, 15, 15, 15}},
		"a lower cost":       {func(ts []enforce.Ticket) { ts[0].Adjust(now, -4) }, charged{6, 6, 6, 6}},
		"waive":              {func(ts []enforce.Ticket) { ts[0].Waive(now, 4) }, charged{10, 6, 6, 6}},
		"waive too much":     {func(ts []enforce.Ticket) { ts[0].Waive(now, 40) }, charged{10, 0, 0, 0}},
		"waive below zero":   {func(ts []enforce.Ticket) { ts[0].Waive(now, -4) }, charged{10, 10, 10, 10}},
		"unbill":             {func(ts []enforce.Ticket) { ts[0].Unbill(now, 4) }, charged{10, 6, 10, 6}},
		"forfeit, unlowered": {func(ts []enforce.Ticket) { ts[0].Forfeit(now, 4) }, charged{10, 10, 10, 10}},
		"forfeit": {func(ts []enforce.Ticket) {
			ts[0].Limiter.Origin().Enforce(true, 0)
			ts[0].Forfeit(now, 4)
		}, charged{14, 10, 10, 10}},
		"nothing, and then something": {func(ts []enforce.Ticket) {
			enforce.AdjustAll(now, ts, []int64{0})
			enforce.AdjustAll(now, ts, []int64{3})
		}, charged{3, 3, 3, 3}},
	} {
		for _, cost := range []int64{10, 60, 20} { // the tenant's limit refuses the second, and the third is only checked
			cfg, purse := daily(100)
			limit := plain(50, 50)
			l := fair(cfg, limit)
			ts := []enforce.Ticket{ticketOf(l, cost)}
			ts[0].Peek = cost == 20
			enforce.DecideAll(now, ts)
			if cost != 10 {
				c.want = charged{}
			}
			c.correct(ts)
			use := usageOf(l)
			if got := (charged{100 - tokensOf(l), 100 - purse.Left(), 50 - tokensOf(limit), use.Used}); got != c.want {
				t.Errorf("%s of %d units: got %+v, want %+v", name, cost, got, c.want)
			}
			if owed := (c.want.class - c.want.usage) * int64(allocator.Unit); name != "forfeit" && use.Surcharge != owed {
				t.Errorf("%s: the fair order keeps %d beyond the usage, want %d", name, use.Surcharge, owed)
			}
		}
	}
}

func TestACorrectionForARemovedClassChargesNoOtherClass(t *testing.T) {
	l := bounded()
	l.Origin().Enforce(true, 0)
	ticket := decided(l, 1)
	next := l.Succeed(now, enforce.LimiterConfig{Classes: 1}, []int{-1}, stepsOf(100))
	ticket.Forfeit(now, 50)
	ticket.Waive(now, 1)
	ticket.UseLatest()
	if got, _ := next.Savings().Level(now, -1); got != 99*int64(allocator.Unit) || ticket.Limiter != l {
		t.Errorf("the budget has %d micro-units", got)
	}
}

// A call takes half of a small budget and a hundredth of a large one.
func TestATenantIsChargedItsLargestFractionOfAnyFairBudget(t *testing.T) {
	for name, c := range map[string]struct {
		change func(small *enforce.Ticket)
		want   int64
	}{
		"fair":           {func(*enforce.Ticket) {}, 49},
		"only checked":   {func(small *enforce.Ticket) { small.Peek = true }, 0},
		"another tenant": {func(small *enforce.Ticket) { small.Request.Tenant = 8 }, 0},
		"not fair":       {func(small *enforce.Ticket) { small.Limiter = plain(100, 100) }, 0},
		"shadow mode":    {func(small *enforce.Ticket) { small.Limiter = fair(enforce.LimiterConfig{Shadow: true}, nil) }, 0},
	} {
		large := fair(enforce.LimiterConfig{}, nil)
		ts := []enforce.Ticket{ticketOf(large, 1), ticketOf(fair(enforce.LimiterConfig{}, nil), 50)}
		c.change(&ts[1])
		enforce.DecideAll(now, ts)
		first := usageOf(large).Surcharge / int64(allocator.Unit)
		enforce.AdjustAll(now, ts, []int64{1, 1})
		if second := usageOf(large).Surcharge / int64(allocator.Unit); first != c.want || second != -c.want {
			t.Errorf("%s: got the surcharge %d, and %d after the correction, want %d", name, first, second, c.want)
		}
	}
}

func TestCompletedWorkOverdrawsAClassExceptInShadowMode(t *testing.T) {
	for _, c := range []struct {
		limiter, call bool
		debt          int64
	}{{false, false, 140}, {true, false, 60}, {false, true, 60}} {
		l := oneClass(enforce.LimiterConfig{Shadow: c.limiter}, 100, 100)
		for i := range 3 {
			enforce.ChargeCompleted(now, []enforce.Ticket{ticketOf(l, 80)}, c.call)
			if debt := l.Debt(now, 0); i == 0 && debt != 0 || i == 2 && debt != c.debt {
				t.Errorf("%+v, charge %d: got the debt %d", c, i, debt)
			}
		}
	}
	l := plain(100, 100)
	decided(l, 1).Adjust(now, 500)
	if debt := l.Debt(now, 0); debt != 0 {
		t.Errorf("a corrected estimate counts as the debt %d", debt)
	}
}

// A gateway reports no cost for refused work, so the node would otherwise underestimate its demand.
func TestARefusedCheckIsDemandAtTheAverageReportedCost(t *testing.T) {
	for name, c := range map[string]struct {
		l       *enforce.Limiter
		reports []int64
		peek    bool
		want    int64
	}{
		"a peek":             {plain(100, 100), []int64{200}, true, 200},
		"a charge":           {plain(100, 100), []int64{200}, false, 200},
		"a moving average":   {plain(100, 100), []int64{200, 40}, true, 180},
		"admitted":           {plain(100, 100), []int64{20}, true, 0},
		"no report yet":      {plain(0, 0), nil, true, 2},
		"the tenant's limit": {bounded(), []int64{20}, true, 0},
	} {
		for _, cost := range c.reports {
			enforce.ChargeCompleted(now, []enforce.Ticket{ticketOf(c.l, cost)}, false)
		}
		before, ts := countsOf(c.l, 0).Offered, []enforce.Ticket{ticketOf(c.l, 2)}
		ts[0].Peek = c.peek
		enforce.DecideAll(now, ts)
		ts[0].CountCheck(now)
		if got := countsOf(c.l, 0).Offered - before; got != c.want {
			t.Errorf("%s: got the demand %d, want %d", name, got, c.want)
		}
	}
}

func TestARefusalReportsTheLimitWithTheLongestWait(t *testing.T) {
	emptied := func(l *enforce.Limiter) *enforce.Limiter {
		l.Transfer(now, 0, -tokensOf(l))
		return l
	}
	for name, c := range map[string]struct {
		l     *enforce.Limiter
		cost  int64
		limit string
		why   cause.Cause
		wait  time.Duration
	}{
		"the class":                 {emptied(oneClass(dailyConfig(50), 10, 10)), 5, "", cause.Class, time.Second / 2},
		"the allowance":             {oneClass(dailyConfig(4), 10, 10), 5, "day", cause.Allowance, time.Hour},
		"the tenant's limit":        {fair(enforce.LimiterConfig{}, emptied(plain(10, 10))), 5, "tenant", cause.TenantLimit, time.Second / 2},
		"the tenant's allowance":    {fair(enforce.LimiterConfig{}, oneClass(dailyConfig(4), 10, 10)), 5, "tenant-day", cause.TenantAllowance, time.Hour},
		"an allowance behind it":    {fair(dailyConfig(4), emptied(plain(10, 10))), 5, "day", cause.Allowance, time.Hour},
		"an allowance with enough":  {fair(dailyConfig(5), emptied(plain(10, 10))), 5, "tenant", cause.TenantLimit, time.Second / 2},
		"too large, with any units": {fair(dailyConfig(4), plain(10, 10)), 11, "tenant", cause.TooLargeForTenant, time.Hour},
	} {
		got := decided(c.l, c.cost).Binding(now)
		if got.Quota == 0 || got.Name != c.limit || got.Cause != c.why || got.Reset.Round(time.Millisecond) != c.wait || got.Renews != (c.why == cause.Allowance || c.why == cause.TenantAllowance) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestAClientIsNotSentToTheNextDayIfTheAllowanceWasRefilledMeanwhile(t *testing.T) {
	cfg, purse := daily(0)
	ticket := decided(oneClass(cfg, 10, 10), 1)
	purse.Add(5)
	if got := ticket.Binding(now); got.Cause != cause.Allowance || got.Renews || got.Reset != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestATicketThatOnlyItsSiblingFailsReportsItsRemainingQuota(t *testing.T) {
	for _, shadow := range []bool{false, true} {
		l := fair(enforce.LimiterConfig{Shadow: shadow}, nil)
		ts := []enforce.Ticket{ticketOf(l, 1), ticketOf(plain(0, 0), 1)}
		enforce.DecideAll(now, ts)
		ts[0].CountCheck(now)
		if got := ts[0].Binding(now); ts[0].OK() || ts[0].Refuses() || got.Cause != cause.None || got.Remaining == 0 || countsOf(l, 0).Offered != 1 {
			t.Errorf("shadow mode %t: got %+v and %+v", shadow, got, countsOf(l, 0))
		}
	}
}

func TestAShortageIsAttributedToTheOriginWhileThatLowersTheRate(t *testing.T) {
	for _, c := range []struct {
		total, class allocator.Rate
		cost, pause  int64
		want         cause.Cause
		wait         time.Duration
	}{
		{100, 10, 10, 0, cause.Origin, time.Second},
		{10, 100, 10, 0, cause.Origin, time.Second},
		{0, 0, 1, 0, cause.Origin, 10 * time.Second},
		{0, 0, 1, now + 7*sec, cause.Paused, 7 * time.Second},
		{0, 0, 1, now + 1, cause.Paused, time.Second},
		{10, 10, 11, 0, cause.TooLarge, 10 * time.Second},
	} {
		l := plain(c.total, c.class)
		l.Origin().Enforce(true, c.pause)
		decided(l, c.cost)
		if got := decided(l, c.cost); got.Cause() != c.want || got.RetryAfter(now).Round(time.Millisecond) != c.wait {
			t.Errorf("%+v: got %v and the wait %v", c, got.Cause(), got.RetryAfter(now))
		}
	}
}

// A request that a key limit has refused is no demand, so the share that it lacks would never come.
func TestAProbeIgnoresAShareThatIsTooSmall(t *testing.T) {
	for _, c := range []struct {
		total, class allocator.Rate
		cost, pause  int64
		period       bool
		want         cause.Cause
	}{
		{0, 0, 1, 0, false, cause.None},
		{0, 0, 1, now + sec, false, cause.Paused},
		{10, 10, 101, 0, false, cause.None},
		{100, 10, 11, 0, false, cause.None},
		{10, 100, 20, 0, false, cause.None},
		{10, 10, 10, 0, false, cause.Class},
		{10, 100, 10, 0, false, cause.Budget},
		{10, 10, 0, 0, false, cause.BadCost},
		{10, 10, 500, 0, true, cause.Class},
		{10, 10, 2000, 0, true, cause.Class},
		{10, 10, 7000, 0, true, cause.OverLimit},
	} {
		l := plain(c.total, c.class)
		l.SetWritten(enforce.Written{Limit: 100 * allocator.Unit})
		l.Origin().Enforce(c.pause > 0, c.pause)
		l.Decide(now, 0, 1)
		if c.period {
			holdingPeriod(l, 0, advice())
		}
		ticket := ticketOf(l, c.cost)
		ticket.Probe(now, nil)
		if ticket.Cause() != c.want || l.Savings().Want(now, 0).Short != 0 {
			t.Errorf("%+v: got %v, and the node wants %+v", c, ticket.Cause(), l.Savings().Want(now, 0))
		}
	}
}

func TestShadowModeLeavesADeferredRefusalToADetachedCopy(t *testing.T) {
	for _, c := range []struct {
		shadow, defers, peek bool
		cost                 int64
		deferred             bool
		counted              int64
	}{
		{true, true, false, 11, true, 0},
		{true, true, false, 10, false, 10},
		{true, false, false, 11, false, 11},
		{true, true, true, 11, false, 0},
		{false, true, false, 11, false, 11},
	} {
		l := oneClass(enforce.LimiterConfig{Shadow: c.shadow}, 10, 10)
		ts := []enforce.Ticket{ticketOf(l, c.cost)}
		ts[0].Defers, ts[0].Peek = c.defers, c.peek
		enforce.DecideAll(now, ts)
		if ts[0].Deferred() != c.deferred || countsOf(l, 0).Offered != c.counted || (ts[0].AppendSupplies(nil, now) == nil) != c.shadow {
			t.Errorf("%+v: got %t and %+v", c, ts[0].Deferred(), countsOf(l, 0))
		}
		if detached := ts[0].Detach(); detached.Decide(now) {
			t.Errorf("%+v: the copy passes", c)
		}
	}
}

func TestASuccessorRecognisesEarlyRetriesOnlyIfItsClassesAreTheSame(t *testing.T) {
	for _, c := range []struct {
		from    []int
		clients int
		want    int64
	}{{[]int{0, 1}, 0, 1}, {[]int{1, 0}, 0, 0}, {[]int{0}, 0, 0}, {[]int{0, 1}, 64, 0}} {
		l, r := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 0), enforce.Request{Cost: 1, Client: 9}
		l.DecideRequest(now, &r, nil)
		next := l.Succeed(now, enforce.LimiterConfig{Classes: len(c.from), Clients: c.clients}, c.from, nil)
		next.DecideRequest(now, &r, nil)
		if got := next.Repeats(0); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestTenantsOfAFairClassAreNoRetriesOfEachOther(t *testing.T) {
	l := fair(enforce.LimiterConfig{}, nil)
	l.Schedule().Set(0, nil)
	for _, tenant := range []uint64{1, 2, 2} {
		l.DecideRequest(now, &enforce.Request{Cost: 1, Client: 9, Tenant: tenant}, nil)
	}
	if got := l.Repeats(0); got != 1 {
		t.Errorf("got %d early retries, want 1", got)
	}
}

func TestACorrectionIsChargedAlthoughTheDominantCostStaysTheSame(t *testing.T) {
	large := fair(enforce.LimiterConfig{}, nil)
	ts := []enforce.Ticket{ticketOf(large, 1), ticketOf(fair(enforce.LimiterConfig{}, nil), 50)}
	enforce.DecideAll(now, ts)
	enforce.AdjustAll(now, ts, []int64{5, 50})
	if got := tokensOf(large); got != 95 {
		t.Errorf("%d tokens are left", got)
	}
}

func TestAnAllowanceThatWillBeRefilledIsReportedWithAShortWait(t *testing.T) {
	cfg, purse := daily(0)
	purse.SetWhole(bucket.Whole{Per: "day", Amount: 1000, Length: 24 * time.Hour, Outside: 500})
	if got := decided(oneClass(cfg, 10, 10), 1).Binding(now); got.Name != "day" || got.Renews || got.Reset != time.Second {
		t.Errorf("got %+v", got)
	}
}

func TestARefusedCallLeavesItsChecksAndShadowedRefusalsUnpaid(t *testing.T) {
	shadow := oneClass(enforce.LimiterConfig{Shadow: true}, 10, 10)
	ts := []enforce.Ticket{ticketOf(plain(10, 10), 1), ticketOf(plain(0, 0), 1)}
	ts[0].Peek = true
	if enforce.DecideAll(now, ts) || ts[0].Cause() != cause.None {
		t.Errorf("the check has the cause %v", ts[0].Cause())
	}
	ts = []enforce.Ticket{ticketOf(shadow, 6), ticketOf(shadow, 6), ticketOf(shadow, 4)}
	if !enforce.DecideAll(now, ts) || ts[1].Cause() != cause.Class || ts[2].Cause() != cause.None || tokensOf(shadow) != 0 {
		t.Errorf("got %v and %v, which leaves %d tokens", ts[1].Cause(), ts[2].Cause(), tokensOf(shadow))
	}
}
