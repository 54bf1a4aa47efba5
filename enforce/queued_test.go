package enforce_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// drained empties a limiter, and makes it one node of a large cluster at which requests may wait.
func drained(l *enforce.Limiter) *enforce.Limiter {
	setTokens(l, 0)
	l.SetWritten(enforce.Written{Limit: 1000 * allocator.Unit})
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 1000})
	return l
}

func registeredAt(l *enforce.Limiter) int64 {
	units, _ := l.Savings().Waiting(0)
	return units
}

func within(most time.Duration) func() time.Duration { return func() time.Duration { return most } }

// heading returns the wait of a request that has arrived, and has made one attempt as the first of three
// in its queue.
func heading(explicit bool, ts ...enforce.Ticket) (w *enforce.Wait, done bool) {
	w = &enforce.Wait{Explicit: explicit}
	if _, done = w.Decide(now, ts, within(time.Minute)); !done {
		w.Turn(queue.Depth{InLane: 3, InPool: 3})
		_, done = w.Decide(now, ts, within(time.Minute))
	}
	return w, done
}

func TestARequestWaitsOnlyIfAllThatRefusesItCanChangeInTime(t *testing.T) {
	none := enforce.LimiterConfig{}
	flooded := func(l *enforce.Limiter) *enforce.Limiter {
		drained(l).Savings().AllowWaiting(0, sharedbucket.WaitLimit{})
		return l
	}
	for name, c := range map[string]struct {
		other              func() *enforce.Limiter // beside a budget that can fetch its tokens
		implicit, explicit bool
		shared             bool // the explicit wait is for a limit that all tenants share
	}{
		"the other admits":     {func() *enforce.Limiter { return plain(10, 10) }, true, true, true},
		"it can fetch too":     {func() *enforce.Limiter { return drained(fair(none, nil)) }, true, true, true},
		"it is flooded":        {func() *enforce.Limiter { return flooded(plain(10, 10)) }, false, true, true},
		"the tenant can fetch": {func() *enforce.Limiter { return fair(none, drained(plain(10, 10))) }, true, true, false},
		"a refill may come":    {func() *enforce.Limiter { return oneClass(allowing(0), 10, 10) }, false, true, true},
		"the day is spent":     {func() *enforce.Limiter { return oneClass(dailyConfig(0), 10, 10) }, false, false, false},
		"too large":            {func() *enforce.Limiter { return plain(1, 1) }, false, false, false},
	} {
		for explicit, want := range map[bool]bool{false: c.implicit, true: c.explicit} {
			for _, order := range []int{0, 1} {
				l := drained(plain(10, 10))
				ts := slices.Insert([]enforce.Ticket{ticketOf(l, 2)}, order, ticketOf(c.other(), 2))
				w, done := heading(explicit, ts...)
				if done == want || (countsOf(l, 0).Offered == 2) != done {
					t.Errorf("%s, explicit %t: done is %t with %+v", name, explicit, done, countsOf(l, 0))
				}
				// It must keep no tokens from others while a limit of another kind blocks it.
				if holds := !done && ts[order].Cause() != cause.Allowance; (registeredAt(l) == 2) != holds || (l.Awaited(now, 0).Registered == 2) != (holds && explicit) {
					t.Errorf("%s, explicit %t: %d units are registered, and %+v", name, explicit, registeredAt(l), l.Awaited(now, 0))
				}
				if next := w.Retry(); next.Fair || explicit && (next.Shared != c.shared || (l.Awaited(now, 0).Units == 6) != next.Shared || (len(next.Supplies) >= 2) == done) {
					t.Errorf("%s, explicit %t: got %+v and %+v", name, explicit, next, l.Awaited(now, 0))
				}
				w.End()
				if registeredAt(l) != 0 || l.Awaited(now, 0).Registered != 0 {
					t.Errorf("%s, explicit %t: the registration has not ended", name, explicit)
				}
			}
		}
	}
}

func TestTheQueueLeavesTheOrderToClassesThatAreAllFair(t *testing.T) {
	for _, explicit := range []bool{false, true} {
		w, _ := heading(explicit, ticketOf(drained(fair(enforce.LimiterConfig{}, nil)), 1), ticketOf(plain(10, 10), 1))
		if !w.Retry().Fair {
			t.Errorf("explicit %t: got %+v", explicit, w.Retry())
		}
	}
}

func TestAnExplicitWaitEndsAtTheDeadlineFromItsArrival(t *testing.T) {
	l := drained(plain(0, 0))
	ts := []enforce.Ticket{ticketOf(l, 1)}
	w, _ := heading(true, ts...)
	_, early := w.Decide(now+59*sec, ts, within(time.Hour))
	if _, done := w.Decide(now+60*sec, ts, within(time.Hour)); early || !done || !w.Late() || countsOf(l, 0).Offered != 1 {
		t.Errorf("done before the deadline: %t, and at it: %t, with %+v", early, done, countsOf(l, 0))
	}
}

func TestAnExplicitWaitIsRegisteredOnlyInItsTurnAndCountedByItsFrontend(t *testing.T) {
	l := drained(plain(10, 10))
	ts, w := []enforce.Ticket{ticketOf(l, 1)}, enforce.Wait{Explicit: true}
	w.Decide(now, ts, within(time.Minute))
	before := registeredAt(l)
	w.Turn(queue.Depth{InLane: 1, InPool: 1})
	w.Decide(now, ts, within(time.Minute))
	w.Abandon()
	if before != 0 || countsOf(l, 0).Offered != 0 {
		t.Errorf("%d units are registered on arrival, and the count is %+v", before, countsOf(l, 0))
	}
}

func TestOnlyAnExplicitWaitFreesTheTokensOfABudgetThatNoLongerRefusesIt(t *testing.T) {
	for explicit, want := range map[bool]int64{false: 1, true: 0} {
		a := drained(plain(10, 10))
		ts := []enforce.Ticket{ticketOf(a, 1), ticketOf(drained(plain(0, 0)), 1)}
		w, _ := heading(explicit, ts...)
		w.Decide(now+sec/2, ts, nil)
		if got := registeredAt(a); got != want {
			t.Errorf("explicit %t: %d units are registered", explicit, got)
		}
	}
}

func TestAWaitEndsWhenTokensFromPeersNoLongerHelp(t *testing.T) {
	cfg, purse := daily(1)
	ts := []enforce.Ticket{ticketOf(drained(oneClass(cfg, 10, 10)), 1)}
	w, _ := heading(false, ts...)
	purse.Add(-1)
	if _, done := w.Decide(now+sec/2, ts, nil); !done {
		t.Errorf("it waits with the cause %v", ts[0].Cause())
	}
}

func TestAWaitingRequestFollowsItsClassIntoASuccessor(t *testing.T) {
	l := drained(plain(10, 10))
	ts := []enforce.Ticket{ticketOf(l, 1)}
	w, _ := heading(false, ts...)
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{})
	next := l.Succeed(now, enforce.LimiterConfig{Classes: 2}, []int{-1, 0}, stepsOf(0, 10))
	if admitted, _ := w.Decide(now+sec/2, ts, nil); !admitted || countsOf(next, 1).Admitted != 1 {
		t.Errorf("got %v and %+v", ts[0].Cause(), countsOf(next, 1))
	}
}

func TestWaitingForARemovedClassCannotHelp(t *testing.T) {
	l := drained(plain(10, 10))
	l.Succeed(now, enforce.LimiterConfig{Classes: 1}, []int{-1}, stepsOf(10))
	if _, done := heading(true, ticketOf(l, 1)); !done {
		t.Error("the request waits")
	}
}

func TestRenewKeepsARegistrationOnlyWhileTokensAreFetched(t *testing.T) {
	for name, c := range map[string]struct {
		rate  allocator.Rate
		after int64
		want  bool
	}{"refused": {0, sec / 2, true}, "admitted": {10, sec / 2, false}, "late": {0, sec, false}} {
		l := drained(plain(c.rate, c.rate))
		ts := []enforce.Ticket{ticketOf(l, 1)}
		w, _ := heading(false, ts...)
		enforce.DecideAll(now+c.after, ts)
		if got := w.Renew(now+c.after, ts, nil); got != c.want || (registeredAt(l) > 0) != c.want {
			t.Errorf("%s: got %t with %d units", name, got, registeredAt(l))
		}
	}
}

func TestNewRequestsLeaveTheTokensOfAWaitingOneUnlessTheirTenantIsFarBehind(t *testing.T) {
	const later = now + sec/20
	for want, l := range map[bool]*enforce.Limiter{false: plain(100, 100), true: fair(enforce.LimiterConfig{}, nil)} {
		ts := []enforce.Ticket{ticketOf(drained(l), 10)}
		heading(false, ts...)
		fresh := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 1, Tenant: 8, Name: "other"}}
		if fresh.Decide(later) != want || !want && fresh.RetryAfter(later) <= ts[0].RetryAfter(later) {
			t.Errorf("fair %t: got %v and the wait %v", want, fresh.Cause(), fresh.RetryAfter(later))
		}
	}
}

func TestOnlyANewRequestOrATenantThatIsBehindMayWait(t *testing.T) {
	l := drained(plain(10, 10))
	ticket := ticketOf(l, 1)
	ticket.Request.Client = 9
	for _, want := range []bool{true, false} {
		if ticket.Decide(now) || ticket.CanFetch(time.Second) != want {
			t.Errorf("after %d early retries: got %t", l.Repeats(0), !want)
		}
	}
	for name, c := range map[string]struct {
		l    *enforce.Limiter
		want bool
	}{"fair": {fair(enforce.LimiterConfig{}, nil), true}, "plain": {plain(10, 10), false}} {
		drained(c.l).Savings().AllowWaiting(0, sharedbucket.WaitLimit{Behind: 10})
		if got := decided(c.l, 1).CanFetch(time.Second); got != c.want || c.l.MayFetch(0) != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// Two nodes could otherwise each hold a bucket that the other needs.
func TestALargeRequestClaimsOneBudgetAtATimeAndOnlyOnceItsSmallCostsCanBePaid(t *testing.T) {
	a, b, small := drained(plain(10, 10)), drained(plain(10, 10)), drained(plain(10, 10))
	ts := []enforce.Ticket{ticketOf(a, 50), ticketOf(b, 50), ticketOf(small, 1)}
	collect := func(l *enforce.Limiter) {
		l.Savings().SetRoom(now, &sharedbucket.Capacity{Own: 100 * unit, Parts: []int64{100 * unit}, Burst: time.Second})
		setTokens(l, 50)
	}
	w, _ := heading(true, ts...)
	for _, step := range []struct {
		name    string
		change  func()
		want    [3]int64 // the claims at a and b, and those served at a
		stalled bool
	}{
		{"the small cost is refused", func() {}, [3]int64{0, 0, 0}, false},
		{"it can be paid", func() { setTokens(small, 1) }, [3]int64{50, 0, 0}, false},
		{"a peer is down", func() { a.Savings().SetObtainable(0, 49*unit) }, [3]int64{50, 0, 0}, true},
		{"the small cost is refused again", func() { setTokens(small, 0) }, [3]int64{0, 0, 0}, false},
		{"it can be paid again", func() { setTokens(small, 1) }, [3]int64{50, 0, 0}, true},
		{"the peer is back", func() { a.Savings().SetObtainable(0, 50*unit) }, [3]int64{50, 0, 0}, false},
		{"the first bucket has arrived", func() { collect(a) }, [3]int64{50, 50, 0}, false},
		{"and the second", func() { collect(b) }, [3]int64{0, 0, 1}, false},
	} {
		step.change()
		w.Decide(now, ts, nil)
		atA := a.Savings().Want(now, 0)
		if got := [3]int64{atA.Claim / unit, b.Savings().Want(now, 0).Claim / unit, atA.Claims}; got != step.want || w.Retry().Stalled != step.stalled {
			t.Errorf("%s: got %v and %+v, want %v", step.name, got, w.Retry(), step.want)
		}
	}
}

func TestALargeRequestGathersTheTokensOfOtherClassesInItsTurn(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 3, Revocable: true}, 0)
	l.Schedule().Set(0, stepsOf(30, 30, 30))
	l.Transfer(now, 0, -30)
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
	ts, w := []enforce.Ticket{ticketOf(l, 20)}, enforce.Wait{}
	w.Decide(now, ts, within(time.Second))
	before := tokensOf(l)
	w.Turn(queue.Depth{InLane: 1, InPool: 1})
	w.Decide(now, ts, nil)
	if admitted, _ := w.Decide(now, ts, nil); before != 0 || !admitted {
		t.Errorf("got %d tokens before its turn, and then %v", before, ts[0].Cause())
	}
}

func TestTheFirstOfAQueueSleepsLongerTheLongerItHasWaited(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		cost         int64
		outlook      enforce.Outlook
		waited, want time.Duration
	}{
		"at first":                {1, enforce.Outlook{Expected: time.Hour}, 0, 5 * ms},
		"later":                   {1, enforce.Outlook{Expected: time.Hour}, 200 * ms, 50 * ms},
		"much later":              {1, enforce.Outlook{Expected: time.Hour}, time.Minute, 100 * ms},
		"the token is due":        {1, enforce.Outlook{Expected: 20 * ms}, time.Minute, 20 * ms},
		"it is due just after":    {1, enforce.Outlook{Expected: 102 * ms}, time.Minute, 102 * ms},
		"a fetch is expected":     {1, enforce.Outlook{Expected: time.Hour, FetchWait: time.Minute}, time.Second, 5 * ms},
		"the fetch is overdue":    {1, enforce.Outlook{Expected: time.Hour, FetchWait: time.Minute}, 3 * time.Second, 100 * ms},
		"it holds up other nodes": {50, enforce.Outlook{Expected: time.Hour}, time.Minute, 5 * ms},
		"at a cold node":          {1, enforce.Outlook{Expected: time.Hour, Cold: true}, 0, 5 * ms},
	} {
		l, admitting := drained(plain(10, 10)), plain(10, 10)
		ts := []enforce.Ticket{ticketOf(l, c.cost), ticketOf(admitting, 1)}
		w, _ := heading(true, ts...)
		got := w.Lead(now, ts, c.outlook, c.waited).RetryAfter
		if got != c.want || l.Awaited(now, 0).Cold != c.outlook.Cold || admitting.Awaited(now, 0) != (enforce.Queue{}) {
			t.Errorf("%s: got %v, want %v; the queues are %+v and %+v", name, got, c.want, l.Awaited(now, 0), admitting.Awaited(now, 0))
		}
	}
}

func TestAnOutlookHasTheLongestWaitAndExpectsAFetchOnlyFromAllBudgets(t *testing.T) {
	ts := []enforce.Ticket{*decided(drained(plain(1, 1)), 1), *decided(modelBudget(0, advice()), 5), *decided(plain(10, 10), 1)}
	all, period := enforce.OutlookOf(now, ts), enforce.OutlookOf(now, ts[1:])
	if all.Expected.Round(time.Millisecond) != time.Second || all.Earliest != 0 || all.FetchWait != 0 || period.FetchWait != 2*time.Second {
		t.Errorf("got %+v, and %+v without the first", all, period)
	}
}

func TestASimulatedRequestWaitsOnlyIfItHasTime(t *testing.T) {
	for wait, want := range map[time.Duration]bool{0: true, time.Second: false} {
		attempt := drained(plain(10, 10)).Savings().Arrive(now, sharedbucket.Arrival{Cost: 1, Wait: wait})
		if _, done := attempt.Try(now); done != want {
			t.Errorf("%v: done is %t", wait, done)
		}
	}
}

func TestAnExplicitWaitNeedsNoPermissionToFetchAndFollowsAReloadFromItsStart(t *testing.T) {
	l := plain(0, 0)
	next := l.Succeed(now, enforce.LimiterConfig{Classes: 1}, []int{0}, stepsOf(10))
	ts, w := []enforce.Ticket{ticketOf(l, 1)}, enforce.Wait{Explicit: true}
	if _, done := w.Decide(now, ts, within(time.Minute)); done || ts[0].Limiter != next {
		t.Errorf("done is %t with the cause %v", done, ts[0].Cause())
	}
}

func TestARequestThatHasFollowedItsQueueGetsTheTokensOfWaitingRequestsInItsTurn(t *testing.T) {
	l := drained(plain(100, 100))
	heading(false, ticketOf(l, 10))
	w := enforce.Wait{Explicit: true}
	w.Follow(now, time.Minute)
	w.Turn(queue.Depth{InLane: 1, InPool: 1})
	if admitted, _ := w.Decide(now+sec/20, []enforce.Ticket{ticketOf(l, 1)}, nil); !admitted {
		t.Error("it is refused")
	}
}

func TestAWaitingRequestJoinsItsQueueOnceAndOnlyIfItsTokensComeInTime(t *testing.T) {
	for most, want := range map[time.Duration]int64{time.Second: 4, time.Second / 4: 2} {
		l := drained(plain(10, 10))
		l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 4, Earned: 4})
		heading(false, ticketOf(l, 2))
		new(enforce.Wait).Decide(now, []enforce.Ticket{ticketOf(l, 2)}, within(most))
		if _, total := l.Savings().Waiting(0); total != want {
			t.Errorf("within %v: %d units have waited, want %d", most, total, want)
		}
	}
}

func TestTheNeedsOfARequestNameTheSuppliesOfTheirOwnBudgets(t *testing.T) {
	ts := []enforce.Ticket{ticketOf(drained(plain(10, 10)), 2), ticketOf(plain(20, 20), 3)}
	w, _ := heading(true, ts...)
	supplies, needs := w.Retry().Supplies, enforce.Needs(ts)
	if len(supplies) != 2 || supplies[1].Units != 20 || supplies[0].Limit != needs[0].Limit || supplies[1].Limit != needs[1].Limit || needs[1].Units != 3 {
		t.Errorf("got %+v for %+v", supplies, needs)
	}
}
