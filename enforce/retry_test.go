package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// The bucket is refilled just after a shortage, so only the backoff can refuse a request.
func TestAShortageStopsOnlyPersistentRetriesOfOneUnitForAtMostAMillisecond(t *testing.T) {
	const ms = int64(time.Millisecond)
	for name, c := range map[string]struct {
		burst         time.Duration
		tries, before int64 // the refused requests of client 9, and their cost
		client        uint64
		cost, after   int64
		want          bool
	}{
		"a persistent retry":       {time.Second, 3, 1, 9, 1, ms - 1, false},
		"a millisecond later":      {time.Second, 3, 1, 9, 1, ms, true},
		"with a long burst":        {time.Minute, 3, 1, 9, 1, ms - 1, false},
		"with a short burst":       {time.Second / 10, 3, 1, 9, 1, ms / 10, true},
		"a higher cost":            {time.Second, 3, 1, 9, 2, 0, true},
		"after a higher cost":      {time.Second, 3, 2, 9, 1, 0, true},
		"after one early retry":    {time.Second, 2, 1, 9, 1, 0, true},
		"another client's retry":   {time.Second, 3, 1, 8, 1, 0, true},
		"another client's request": {time.Second, 3, 1, 7, 1, 0, true},
	} {
		for _, byTicket := range []bool{false, true} {
			l := oneClass(enforce.LimiterConfig{Burst: c.burst}, 100, 100)
			decide := func(at int64, client uint64, cost int64) bool {
				ticket := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: cost, Client: client}}
				if byTicket {
					return ticket.Decide(at)
				}
				return ticket.Limiter.DecideRequest(at, &ticket.Request, nil).OK
			}
			setTokens(l, 0)
			decide(now, 8, 1)
			for range c.tries {
				setTokens(l, 0) // ends the buckets' own cached refusal
				decide(now, 9, c.before)
			}
			setTokens(l, 100)
			if got := decide(now+c.after, c.client, c.cost); got != c.want {
				t.Errorf("%s, with a ticket %t: got %t", name, byTicket, got)
			}
		}
	}
}

func TestAnAdmissionEndsTheRecordOfASingleRefusal(t *testing.T) {
	l, r := plain(100, 100), enforce.Request{Cost: 1, Client: 9}
	setTokens(l, 0)
	l.DecideRequest(now, &r, nil)
	setTokens(l, 100)
	l.DecideRequest(now, &r, nil)
	l.DecideRequest(now, &r, nil)
	if got := l.Repeats(0); got != 1 {
		t.Errorf("got %d early retries, want 1", got)
	}
}

func TestACallThatPaysOneClassTwiceIsAnEarlyRetryTheSecondTime(t *testing.T) {
	l := plain(0, 0)
	ticket := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 1, Client: 9}}
	enforce.DecideAll(now, []enforce.Ticket{ticket, ticket})
	if got := countsOf(l, 0); got.Offered != 1 || got.Refused != 2 {
		t.Errorf("got %+v", got)
	}
}

func TestARetryKeepsTheCauseThatNoTokenCouldChange(t *testing.T) {
	for want, l := range map[cause.Cause]*enforce.Limiter{cause.NoShare: plain(0, 0), cause.TooLarge: plain(10, 10)} {
		ticket := enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 11, Client: 9}}
		for i := range 3 {
			if ticket.Decide(now) || ticket.Cause() != want {
				t.Errorf("request %d: got %v, want %v", i, ticket.Cause(), want)
			}
		}
	}
}

func TestTheRefusedRequestsOfATenantGetSuccessiveRetryTimes(t *testing.T) {
	ticket := ticketOf(fair(enforce.LimiterConfig{}, nil), 10)
	for range 40 {
		ticket.Decide(now)
	}
	if first, staggered := ticket.RetryAfter(now), ticket.StaggeredRetryAfter(now); staggered < first+time.Second {
		t.Errorf("got %v, although the first of 30 refused requests can pass after %v", staggered, first)
	}
}

// Ten units wait, and the class earns a hundred a second.
func TestOnlyARequestThatIsStillWaitingIgnoresTheOthersInItsRetryAfter(t *testing.T) {
	l := drained(plain(100, 100))
	heading(false, ticketOf(l, 10))
	for mode, want := range map[enforce.Mode]time.Duration{{}: 110, {Waits: true}: 110, {Queued: true}: 110, {Waits: true, Queued: true}: 10} {
		ts := []enforce.Ticket{ticketOf(l, 1)}
		mode.Apply(ts)
		if got := ts[0].RetryAfter(now).Round(time.Millisecond); got != want*time.Millisecond {
			t.Errorf("%+v: got %v", mode, got)
		}
	}
}
