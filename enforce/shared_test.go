package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/sharedbucket"
)

const unit = int64(allocator.Unit)

// advice describes a cluster with a limit of 6,000 units a minute.
func advice() sharedbucket.Advice {
	return sharedbucket.Advice{Whole: 6000 * unit, Period: time.Minute, Most: 1000 * unit, All: 100 * unit}
}

// holdingPeriod gives a limiter a bucket for a period, with space for 1,000 units.
func holdingPeriod(l *enforce.Limiter, tokens int64, a sharedbucket.Advice) *enforce.Limiter {
	l.Savings().SetRoom(now, &sharedbucket.Capacity{Own: 1000 * unit, Parts: []int64{1000 * unit}})
	l.Savings().Advise(0, sharedbucket.Advice{})
	l.Savings().Advise(0, a)
	setTokens(l, tokens)
	return l
}

func setTokens(l *enforce.Limiter, tokens int64) {
	l.Savings().Withdraw(now, 0, 1000*unit, 0)
	l.Savings().Deposit(now, 0, tokens*unit)
}

// modelBudget returns a bucket for a period that earns 10 units a second, in which a typical call costs 10.
func modelBudget(tokens int64, a sharedbucket.Advice) *enforce.Limiter {
	return holdingPeriod(oneClass(enforce.LimiterConfig{LargestCost: 10}, 10, 10), tokens, a)
}

// callOf returns the ticket of a call with an estimated cost of at least 10 units.
func callOf(l *enforce.Limiter, estimate int64) *enforce.Ticket {
	ticket := ticketOf(l, 10)
	ticket.Extra = estimate - 10
	return &ticket
}

func TestACallPrepaysItsEstimateAndLeavesAnEighthForSmallCalls(t *testing.T) {
	for _, c := range []struct{ estimate, needs, pays int64 }{
		{10, 10, 10},
		{80, 90, 80},
		{5000, 900, 800}, // the rest would fit into no bucket of this node
	} {
		for _, tokens := range []int64{c.needs - 1, c.needs} {
			l := modelBudget(tokens, advice())
			peek, ts := callOf(l, c.estimate), []enforce.Ticket{*callOf(l, c.estimate)}
			peek.Check(now, nil)
			if ok := enforce.DecideAll(now, ts); ok != (tokens == c.needs) || peek.OK() != ok {
				t.Errorf("%+v with %d tokens: got %v after the prediction %v", c, tokens, ts[0].Cause(), peek.Cause())
			}
			if !ts[0].OK() {
				if got := countsOf(l, 0); tokensOf(l) != tokens || got.Refused != c.estimate || got.Offered != c.estimate {
					t.Errorf("%+v: the refusal leaves %d tokens, and counts %+v", c, tokensOf(l), got)
				}
				continue
			}
			paid := tokens - tokensOf(l)
			enforce.AdjustAll(now, ts, []int64{7})
			if paid != c.pays || tokens-tokensOf(l) != 7 {
				t.Errorf("%+v: paid %d, and %d in the end", c, paid, tokens-tokensOf(l))
			}
		}
	}
}

func TestAnEstimateCountsOnlyInABucketThatHoldsAPeriod(t *testing.T) {
	l := plain(0, 0)
	l.Savings().Advise(0, advice())
	ticket := callOf(l, 500)
	ticket.Decide(now)
	if got := countsOf(l, 0).Offered; got != 10 || ticket.PeriodLimit() != 0 || ticket.FetchWait(now) != 0 || l.AccumulatesSlowly(0, 1000) {
		t.Errorf("got the demand %d, the limit %d and the wait %v", got, ticket.PeriodLimit(), ticket.FetchWait(now))
	}
	if got := callOf(modelBudget(0, advice()), 10).PeriodLimit(); got != 6000 {
		t.Errorf("got the limit %d", got)
	}
}

func TestTheCallsOfOneRequestAddUpInABucketThatHoldsAPeriod(t *testing.T) {
	for tokens, want := range map[int64]bool{19: false, 20: true} {
		l := modelBudget(tokens, advice())
		ts := []enforce.Ticket{*callOf(l, 10), *callOf(l, 10)}
		ts[1].Peek = true
		if got := enforce.DecideAll(now, ts); got != want {
			t.Errorf("%d tokens: got %t", tokens, got)
		}
	}
}

func TestARefusedCallHasTheCauseOfItsLimit(t *testing.T) {
	flooded := holdingPeriod(fair(enforce.LimiterConfig{}, nil), 100, advice())
	for want, l := range map[cause.Cause]*enforce.Limiter{
		cause.Class:     holdingPeriod(fair(enforce.LimiterConfig{}, nil), 0, advice()),
		cause.NoShare:   holdingPeriod(plain(0, 0), 0, advice()),
		cause.Allowance: holdingPeriod(oneClass(allowing(0), 10, 10), 100, advice()),
		cause.FairShare: flooded,
	} {
		ticket := ticketOf(l, 1)
		for ticket.Check(now, nil); ticket.OK(); ticket.Check(now, nil) {
			ticket.Decide(now)
		}
		if ticket.Cause() != want || ticket.FetchWait(now) != 2*time.Second {
			t.Errorf("got %v and the wait %v, want %v", ticket.Cause(), ticket.FetchWait(now), want)
		}
	}
}

func TestTheNodeFetchesTokensForTheSmallCallsThatItHasJustRefused(t *testing.T) {
	const ms = int64(time.Millisecond)
	type refusal struct{ at, cost int64 }
	for name, c := range map[string]struct {
		refusals []refusal
		at, want int64 // want includes a quarter of headroom
	}{
		"just refused":         {[]refusal{{0, 40}}, 299 * ms, 50},
		"some time ago":        {[]refusal{{0, 40}}, 300 * ms, 0},
		"a smaller call":       {[]refusal{{0, 40}, {0, 20}}, 0, 25},
		"a similar call":       {[]refusal{{0, 20}, {100 * ms, 40}}, 350 * ms, 50},
		"a much larger call":   {[]refusal{{0, 20}, {100 * ms, 400}}, 100 * ms, 25},
		"the same, much later": {[]refusal{{0, 20}, {300 * ms, 400}}, 300 * ms, 500},
	} {
		l := modelBudget(0, advice())
		for _, r := range c.refusals {
			l.Decide(now+r.at, 0, r.cost)
		}
		if got := l.Savings().Want(now+c.at, 0).Short; got != c.want*unit {
			t.Errorf("%s: got %d, want %d units", name, got, c.want)
		}
	}
}

func TestARefusedLargeCallClaimsTokensUntilItIsServedOrOverdue(t *testing.T) {
	a := advice()
	a.Earmark = 100 * unit
	l := modelBudget(0, a)
	for _, step := range []struct {
		name             string
		tokens, estimate int64
		admitted         bool
		claim, claims    int64
	}{
		{"a small call claims nothing", 0, 39, false, 0, 0},
		{"a large one does", 0, 40, false, 40, 1},
		{"small calls leave no more than it needs", 55, 10, true, 40, 1},
		{"a larger one raises the claim", 0, 160, false, 160, 1},
		{"a similar one does not lower it", 0, 140, false, 160, 1},
		{"small calls leave the earmark", 109, 10, false, 160, 1},
		{"and nothing more", 110, 10, true, 160, 1},
		{"so does a call of half the size", 179, 80, false, 160, 1},
		{"a similar call uses it", 158, 140, true, 0, 1},
		{"the next claim is a new one", 0, 160, false, 160, 2},
	} {
		setTokens(l, step.tokens)
		admitted := callOf(l, step.estimate).Decide(now)
		if got := l.Savings().Want(now, 0); admitted != step.admitted || got.Claim != step.claim*unit*5/4 || got.Claims != step.claims {
			t.Fatalf("%s: got %t and %+v", step.name, admitted, got)
		}
	}
	due := now + int64(callOf(l, 160).RetryAfter(now)) + 3*sec
	callOf(l, 80).Decide(due - 1) // it is too small to extend the claim
	if before, after := l.Savings().Want(due-1, 0).Claim, l.Savings().Want(due, 0).Claim; before == 0 || after != 0 {
		t.Errorf("got the claim %d, and %d after the grace period", before, after)
	}
}

func TestRetryAfterUsesTheRateThatTheNodeCanExpect(t *testing.T) {
	for name, c := range map[string]struct {
		own, expected, estimate int64
		want                    time.Duration
	}{
		"its own":                 {10, 5, 80, 9 * time.Second},
		"the advice":              {10, 30, 80, 3 * time.Second},
		"half of the cluster's":   {10, 0, 800, 18 * time.Second},
		"its own, if that's more": {90, 0, 800, 10 * time.Second},
	} {
		a := advice()
		a.Rate = c.expected * unit
		l := holdingPeriod(plain(allocator.Rate(c.own), allocator.Rate(c.own)), 0, a)
		if got := callOf(l, c.estimate).RetryAfter(now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	if got := callOf(holdingPeriod(plain(0, 0), 0, sharedbucket.Advice{}), 10).RetryAfter(now); got != 10*time.Second {
		t.Errorf("without any rate: got %v", got)
	}
}

func TestSmallCallsPassOnlyALargeCallThatTheClusterEarnsSlowly(t *testing.T) {
	for _, c := range []struct {
		all, units int64
		want       bool
	}{{100, 201, true}, {100, 200, false}, {1, 40, true}, {1, 39, false}} {
		a := advice()
		a.All = c.all * unit
		if got := modelBudget(0, a).AccumulatesSlowly(0, c.units); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// withStanding returns a fair bucket for a period that earns 100 units a second. The tenant "other" is
// neither behind nor within its share.
func withStanding(acme sharedbucket.Standing, tokens int64, a sharedbucket.Advice) *enforce.Limiter {
	l := holdingPeriod(fair(enforce.LimiterConfig{}, nil), tokens, a)
	l.Savings().SetStandings(0, func(tenant string) sharedbucket.Standing {
		return map[string]sharedbucket.Standing{"acme": acme}[tenant]
	})
	return l
}

func TestACallWaitsForItsTurnIfItsTenantIsBehindOrWithinItsShare(t *testing.T) {
	for name, c := range map[string]struct {
		standing sharedbucket.Standing
		unsure   bool
		period   time.Duration
		pause    int64
		want     time.Duration
	}{
		"neither":                {sharedbucket.Standing{Spare: 799}, false, time.Minute, 0, 0},
		"within its share":       {sharedbucket.Standing{Spare: 800}, false, time.Minute, 0, 50 * time.Second},
		"behind":                 {sharedbucket.Standing{Behind: true}, false, 10 * time.Second, 0, 10 * time.Second},
		"unsure, a short period": {sharedbucket.Standing{}, true, time.Second, 0, 2 * time.Second},
		"a short pause":          {sharedbucket.Standing{Behind: true}, false, time.Minute, now + 2*sec, 50 * time.Second},
		"a long pause":           {sharedbucket.Standing{Behind: true}, false, time.Minute, now + 3*sec, 0},
	} {
		a := advice()
		a.Dry, a.Period = true, c.period
		l := withStanding(c.standing, 0, a)
		l.Origin().Enforce(c.pause > 0, c.pause)
		ticket := callOf(l, 800)
		ticket.Unsure = c.unsure
		ticket.Decide(now)
		if got := ticket.FetchWait(now); got != c.want || usageOf(l).Refused != 800 {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOtherTenantsLeaveTheTokensForTheWaitingCallOfOneThatIsBehind(t *testing.T) {
	for name, c := range map[string]struct {
		behind    bool
		estimates []int64 // of the waiting calls
		after     int64
		passes    bool
	}{
		"not behind":             {false, []int64{400}, 0, true},
		"behind":                 {true, []int64{400}, 0, false},
		"a smaller call follows": {true, []int64{400, 100}, 0, false},
		"a larger call follows":  {true, []int64{100, 400}, 0, false},
		"a small call":           {true, []int64{100}, 0, true},
		"it has left":            {true, []int64{400}, 300 * int64(time.Millisecond), true},
	} {
		l := withStanding(sharedbucket.Standing{Behind: c.behind}, 0, advice())
		for _, estimate := range c.estimates {
			var w enforce.Wait
			ts := []enforce.Ticket{*callOf(l, estimate)}
			ts[0].Waits = true
			enforce.DecideAll(now, ts)
			w.Lead(now, ts, enforce.Outlook{}, 0)
		}
		setTokens(l, 400)
		other := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 1, Tenant: 8, Name: "other"}}
		if got := other.Decide(now + c.after); got != c.passes || !decided(l, 1).OK() {
			t.Errorf("%s: the other tenant gets %v", name, other.Cause())
		}
	}
}

// Small calls within their tenant's share pass while a large one waits, also before the next tick has computed that share.
func TestAWaitingCallDoesNotBlockATenantThatIsWithinItsShareOrWasAlone(t *testing.T) {
	for _, standing := range []sharedbucket.Standing{{Spare: 1}, {Alone: true}} {
		l := holdingPeriod(fair(enforce.LimiterConfig{}, nil), 0, advice())
		l.Savings().SetStandings(0, func(tenant string) sharedbucket.Standing {
			return map[string]sharedbucket.Standing{"acme": {Behind: true}, "other": standing}[tenant]
		})
		var w enforce.Wait
		ts := []enforce.Ticket{*callOf(l, 400)}
		ts[0].Waits = true
		enforce.DecideAll(now, ts)
		w.Lead(now, ts, enforce.Outlook{}, 0)
		setTokens(l, 400)
		other := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 1, Tenant: 8, Name: "other"}}
		if !other.Decide(now) {
			t.Errorf("%+v: got %v", standing, other.Cause())
		}
	}
}

func TestATenantWithinItsShareLeavesNoTokensForOthers(t *testing.T) {
	l := withStanding(sharedbucket.Standing{Spare: 1}, 100, advice())
	for decided(l, 1).OK() {
	}
	if got := tokensOf(l); got != 0 {
		t.Errorf("%d tokens are left", got)
	}
}

func TestAWaitingCallIsDemandOnceInAPeriodUnlessItsTenantIsBehind(t *testing.T) {
	for behind, want := range map[bool]int64{false: 10, true: 600} {
		l := withStanding(sharedbucket.Standing{Behind: behind}, 0, advice())
		ticket := callOf(l, 600)
		ticket.Waits = true
		ticket.Decide(now)
		ticket.ReportWaiting(now, time.Second, 1, 1)
		if got := usageOf(l).Demand; got != want {
			t.Errorf("behind %t: got %d in a second, want %d", behind, got, want)
		}
	}
}

func TestTheSupplyOfAPeriodIncludesTheTokensThatPeersMayHave(t *testing.T) {
	for dry, want := range map[bool]int64{false: 5 + 6000, true: 5 + 100} {
		a := advice()
		a.Dry = dry
		if got := callOf(modelBudget(5, a), 10).AppendSupplies(nil, now); len(got) != 1 || got[0].Units != want {
			t.Errorf("dry %t: got %+v, want %d units", dry, got, want)
		}
	}
}

// Two classes have 1,000 units of space each, but the budget has it only once.
func TestACallNeedsItsTokensInBothItsClassAndTheBudget(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 0)
	l.Schedule().Set(0, stepsOf(500, 500))
	l.Savings().SetRoom(0, &sharedbucket.Capacity{Own: 1000 * unit, Parts: []int64{1000 * unit, 1000 * unit}})
	ts := []enforce.Ticket{ticketOf(l, 600), ticketOf(l, 600)}
	ts[1].Request.Class, ts[1].Peek = 1, true
	if enforce.DecideAll(now, ts) {
		t.Error("one request gets 1,200 units")
	}
	ts[0].Decide(now)
	if enforce.DecideAll(now, ts[1:]) || ts[1].Cause() != cause.Class || ts[1].RetryAfter(now) != 400*time.Millisecond {
		t.Errorf("got %v and the wait %v", ts[1].Cause(), ts[1].RetryAfter(now))
	}
}

func TestATenantThatIsFarBehindNeitherLeavesTheEarmarkNorGivesUpInAnOverload(t *testing.T) {
	a := advice()
	a.Earmark, a.Dry, a.Lasting = 100*unit, true, true
	l := holdingPeriod(fair(enforce.LimiterConfig{}, nil), 0, a)
	large := callOf(l, 160)
	large.Decide(now)
	setTokens(l, 300)
	small := ticketOf(l, 10)
	if large.FetchWait(now) != 2*time.Second || l.Savings().Want(now, 0).Claim == 0 {
		t.Errorf("got the wait %v and %+v", large.FetchWait(now), l.Savings().Want(now, 0))
	}
	setTokens(l, 20)
	if !small.Decide(now) {
		t.Errorf("got %v", small.Cause())
	}
}

func TestACallInABucketThatHoldsAPeriodIsNeverRegistered(t *testing.T) {
	l := modelBudget(0, advice())
	if _, done := heading(true, ticketOf(l, 50)); done || registeredAt(l) != 0 {
		t.Errorf("done is %t with %d units", done, registeredAt(l))
	}
}

// Such a bucket is seldom full, so it has no busy periods.
func TestANewTenantKeepsItsLagInABucketForAPeriod(t *testing.T) {
	cfg := enforce.LimiterConfig{LargestCost: 10, Fair: []*tenant.FairConfig{{Keys: 10}}}
	l := holdingPeriod(oneClass(cfg, 10, 10), 45, advice())
	for call := range 4 {
		ticket := callOf(l, 10)
		if !ticket.Decide(now) {
			t.Errorf("call %d: %v", call, ticket.Cause())
		}
	}
}
