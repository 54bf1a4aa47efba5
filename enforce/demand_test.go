package enforce_test

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestQueuedWorkIsDemandOnceHoweverOftenItIsTried(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Revocable: true}, now)
	l.Schedule().Set(now, stepsOf(0, 10))
	ticket := ticketOf(l, 2)
	ticket.Request.Client, ticket.Waits = 9, true
	first, second := ticket.Decide(now), ticket.Decide(now)
	if first || second || !ticket.Decide(now+sec) {
		t.Fatalf("got %v", ticket.Cause())
	}
	if got, want := countsOf(l, 0), (enforce.Counts{Offered: 2, Admitted: 2, Borrowed: 2}); got != want || l.Repeats(0) != 0 {
		t.Errorf("got %+v with %d early retries, want %+v", got, l.Repeats(0), want)
	}
	if excess := ticketOf(bounded(), 6); excess.Offer(now) {
		t.Error("work beyond the tenant's limit is demand")
	}
}

func TestTheLongestRecentQueueIsTheBacklog(t *testing.T) {
	const ms = int64(time.Millisecond)
	l := plain(10, 10)
	l.Decide(now, 0, 10)
	ticket := ticketOf(l, 2)
	ticket.Waits = true
	ticket.Decide(now)
	for _, step := range []struct {
		name         string
		at, in, want int64 // in is the length of the reported queue; -1 admits a waiting request
	}{
		{"a report", 0, 10, 20},
		{"a shorter queue", 200 * ms, 5, 20},
		{"a longer one", 200 * ms, 11, 22},
		{"a shorter one, later", 500 * ms, 5, 10},
		{"an admission", 500 * ms, -1, 8},
		{"still valid", 990 * ms, 0, 8},
		{"expired", 1010 * ms, 0, 0},
	} {
		if step.in > 0 {
			ticket.ReportWaiting(now+step.at, time.Second, 1, int(step.in))
		} else if step.in < 0 {
			served := ticket
			served.Decide(now + step.at)
		}
		if got := l.Awaited(now+step.at, 0); got != (enforce.Queue{Units: step.want}) {
			t.Errorf("%s: got %+v, want %d units", step.name, got, step.want)
		}
	}
	if got := plain(10, 10).Awaited(1, 0); got != (enforce.Queue{}) {
		t.Errorf("just after the clock's start: got %+v", got)
	}
}

// Each character is 600 ms. An x is a shortage in the first string, and an overload in the second.
func TestAnOverloadBeginsAfterASecondAndOutlastsShortDips(t *testing.T) {
	for shortage, want := range map[string]string{
		"x.x.x.":       "......",
		"xxx.....":     "..xxxxx.",
		"xxx..xx":      "..xxxxx",
		"xxx.....xxx.": "..xxxxx...xx",
	} {
		for _, shadow := range []bool{false, true} {
			l, got := oneClass(enforce.LimiterConfig{Shadow: shadow}, 10, 10), ""
			for i, c := range shortage {
				at := now + int64(i)*600*int64(time.Millisecond)
				l.Savings().SetShortage(at, map[rune]uint64{'x': 1, '.': 2}[c])
				got += map[bool]string{true: "x", false: "."}[l.Overloaded(at, 0)]
			}
			if shadow && strings.Contains(got, "x") || !shadow && got != want {
				t.Errorf("%s in shadow mode %t: got %s, want %s", shortage, shadow, got, want)
			}
		}
	}
}

func TestAProxyMayDecideOnlyIfATokenIsAllThatARequestNeeds(t *testing.T) {
	none := enforce.LimiterConfig{}
	for name, c := range map[string]struct {
		l                   *enforce.Limiter
		usually, inOverload bool
	}{
		"plain":            {plain(10, 10), false, false},
		"fair":             {fair(none, nil), false, true},
		"a tenant's limit": {fair(none, plain(5, 5)), true, true},
		"each":             {bounded(), true, true},
		"shadow mode":      {oneClass(enforce.LimiterConfig{Shadow: true}, 10, 10), true, true},
	} {
		c.l.Savings().SetShortage(now, 1)
		if usually, overloaded := c.l.NeedsNode(now, 0), c.l.NeedsNode(now+sec, 0); usually != c.usually || overloaded != c.inOverload {
			t.Errorf("%s: the node is needed: %t, and %t in an overload", name, usually, overloaded)
		}
	}
}

func TestAClassIsStockedWhileItAndItsBudgetAreOverHalfFull(t *testing.T) {
	for _, c := range []struct {
		l     *enforce.Limiter
		spent int64
		want  bool
	}{{plain(10, 10), 4, true}, {plain(100, 10), 5, false}, {plain(10, 100), 5, false}} {
		c.l.Decide(now, 0, c.spent)
		if got := c.l.Stocked(now, 0); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestAProxyRepeatsARefusalOnlyIfTheNextRequestWouldGetItToo(t *testing.T) {
	const repeated = 50 * time.Millisecond
	for name, c := range map[string]struct {
		l                     *enforce.Limiter
		cost                  int64
		mayWait, early, queue bool // queue means that the ticket was refused after a wait
		want                  time.Duration
	}{
		"no tokens":                {l: plain(10, 10), cost: 10, want: repeated},
		"after a wait":             {l: plain(10, 10), cost: 10, queue: true, want: repeated},
		"no share":                 {l: plain(0, 0), cost: 1, want: repeated},
		"a short burst":            {l: oneClass(enforce.LimiterConfig{Burst: 100 * time.Millisecond}, 10, 10), cost: 1, want: 25 * time.Millisecond},
		"too large":                {l: plain(10, 10), cost: 11},
		"other tenants":            {l: fair(enforce.LimiterConfig{}, nil), cost: 60},
		"the queue is full":        {l: plain(10, 10), cost: 10, mayWait: true, want: repeated},
		"others may wait":          {l: plain(10, 10), cost: 10, mayWait: true, queue: true},
		"an early retry":           {l: plain(10, 10), cost: 10, mayWait: true, early: true},
		"a retry leaves a reserve": {l: plain(100, 100), cost: 1, mayWait: true, early: true},
		"the allowance":            {l: oneClass(allowing(0), 10, 10), cost: 1, mayWait: true, queue: true, want: repeated},
	} {
		if c.mayWait {
			c.l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 1})
		}
		ticket := ticketOf(c.l, c.cost)
		ticket.Request.Client = 9
		for ticket.Decide(now) {
		}
		if c.early {
			ticket.Decide(now + sec/50)
		}
		if got := ticket.FloodedFor(!c.queue); got != c.want {
			t.Errorf("%s: got %v for the cause %v, want %v", name, got, ticket.Cause(), c.want)
		}
	}
}

func TestPausedConnectionsAreDemandAsNewRequestsOrAsRetries(t *testing.T) {
	for _, l := range []*enforce.Limiter{plain(0, 0), oneClass(allowing(0), 10, 10)} {
		ticket := ticketOf(l, 1)
		ticket.Request.Client = 9
		for _, rate := range []int64{3, 40} {
			ticket.Decide(now)
			ticket.Withheld().Add(rate)
		}
		next := l.Succeed(now, enforce.LimiterConfig{Classes: 2}, []int{-1, 0}, nil)
		if got := next.Awaited(now, 1); got != (enforce.Queue{Withheld: 3, WithheldRepeats: 40}) {
			t.Errorf("%v: got %+v", ticket.Cause(), got)
		}
	}
}

func TestARefusalByTheQueueIsCountedWithoutTakingTokens(t *testing.T) {
	a, b := plain(10, 10), plain(10, 10)
	ts := []enforce.Ticket{ticketOf(a, 2), ticketOf(b, 3)}
	enforce.RefuseAll(now, ts, 1, cause.Class)
	if ts[0].Cause() != cause.Sibling || ts[1].Cause() != cause.Class || countsOf(a, 0).Refused != 2 || countsOf(b, 0).Refused != 3 || tokensOf(b) != 10 {
		t.Errorf("got %v and %v, which count %+v and %+v", ts[0].Cause(), ts[1].Cause(), countsOf(a, 0), countsOf(b, 0))
	}
}
