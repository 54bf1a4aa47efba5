package enforce_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/tier"
)

func stepsOf(rates ...allocator.Rate) []bucket.Step {
	st := bucket.Step{Until: math.MaxInt64}
	for _, rate := range rates {
		st.Classes, st.Total = append(st.Classes, rate*allocator.Unit), st.Total+rate*allocator.Unit
	}
	return []bucket.Step{st}
}

func countsOf(l *enforce.Limiter, class int) enforce.Counts {
	counts := make([]enforce.Counts, l.Classes())
	l.Counts(counts)
	return counts[class]
}

// mixed returns a limiter with a plain class, one that limits its tenants, and a fair one. The seed
// selects its other settings.
func mixed(seed uint64) *enforce.Limiter {
	l := enforce.NewLimiter(enforce.LimiterConfig{
		Classes: 3, Cores: 1, Revocable: seed&1 != 0, Shadow: seed&2 != 0, Clients: []int{64, 64, 64, -1}[seed>>2&3],
		Tenants: []enforce.TenantConfig{{}, {Rate: 8 * allocator.Unit, Keys: 16}, {}}, Fair: []*tenant.FairConfig{nil, nil, {Keys: 16}},
	}, 0)
	l.Schedule().Set(0, stepsOf(12, 12, 12))
	l.Origin().Enforce(seed&16 != 0, 0)
	return l
}

// drawRequest returns a request for [mixed], which is rarely invalid.
func drawRequest(rng *rand.Rand) enforce.Request {
	r := enforce.Request{Class: rng.IntN(3), Cost: 1 + rng.Int64N(2)*rng.Int64N(4), Tenant: rng.Uint64N(3), Client: rng.Uint64N(3)}
	r.Name = []string{"", "a", "b"}[r.Tenant]
	switch rng.IntN(40) {
	case 0:
		r.Class = []int{-1, 3, 64}[rng.IntN(3)]
	case 1:
		r.Cost = []int64{-1, 0, 20}[rng.IntN(3)]
	}
	return r
}

// eachRequest makes random requests to the limiters of several seeds, at about twice their rate.
func eachRequest(t *testing.T, begin func(seed uint64) (request func(at int64, r enforce.Request))) {
	for seed := range uint64(tier.Pick(32, 320, 3200)) {
		rng, at, request := rand.New(rand.NewPCG(seed, 1)), now, begin(seed)
		for i := range 400 {
			at += rng.Int64N(sec / 20)
			r := drawRequest(rng)
			request(at, r)
			if t.Failed() {
				t.Fatalf("seed %d, request %d: %+v", seed, i, r)
			}
		}
	}
}

func TestTheFastPathsDecideAndCountAsATicketDoes(t *testing.T) {
	eachRequest(t, func(seed uint64) func(int64, enforce.Request) {
		fast, slow := mixed(seed), mixed(seed)
		return func(at int64, r enforce.Request) {
			ticket := enforce.Ticket{Limiter: slow, Request: r}
			ticket.Decide(at)
			var got enforce.Verdict
			if r.Tenant == 0 && r.Client == 0 {
				got = fast.Decide(at, r.Class, r.Cost)
			} else {
				got = fast.DecideRequest(at, &r, nil)
			}
			if want := ticket.Verdict(); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			for class := range 3 {
				if got, want := countsOf(fast, class), countsOf(slow, class); got != want {
					t.Errorf("class %d: got %+v, want %+v", class, got, want)
				}
			}
		}
	})
}

func TestACheckPredictsTheDecisionWhichIsCountedOnce(t *testing.T) {
	eachRequest(t, func(seed uint64) func(int64, enforce.Request) {
		l := mixed(seed)
		l.Origin().Enforce(false, 0)
		var want [3]enforce.Counts
		return func(at int64, r enforce.Request) {
			peek := []enforce.Ticket{{Limiter: l, Request: r, Peek: true}}
			passes := enforce.DecideAll(at, peek)
			ticket := enforce.Ticket{Limiter: l, Request: r}
			if ticket.Decide(at) != passes || ticket.Cause().Reason() != peek[0].Cause().Reason() {
				t.Errorf("got %+v after the prediction %+v", ticket.Verdict(), peek[0].Verdict())
			}
			if passes != (ticket.Cause() == cause.None || l.Shadow()) {
				t.Errorf("got %+v in shadow mode %t", ticket.Verdict(), l.Shadow())
			}
			if uint(r.Class) >= 3 {
				return
			}
			n := &want[r.Class]
			switch {
			case ticket.Cause() != cause.None:
				n.Refused += max(r.Cost, 0)
			case ticket.From() != r.Class:
				n.Admitted, n.Borrowed = n.Admitted+r.Cost, n.Borrowed+r.Cost
			default:
				n.Admitted += r.Cost
			}
			got := countsOf(l, r.Class)
			if got.Admitted != n.Admitted || got.Refused != n.Refused || got.Borrowed != n.Borrowed {
				t.Errorf("got %+v, want %+v", got, *n)
			}
		}
	})
}

func TestAClientThatObeysItsRetryAfterIsAdmittedAsANewRequest(t *testing.T) {
	for class := range 3 {
		for _, tickets := range []int{1, 2} {
			l := mixed(0)
			ts := []enforce.Ticket{{Limiter: l, Request: enforce.Request{Class: class, Cost: 2, Tenant: 1, Client: 9}}, ticketOf(plain(100, 100), 1)}[:tickets]
			ts[0].Decide(now)
			ts[0].Adjust(now, 40)
			enforce.DecideAll(now, ts)
			limit := ts[0].Binding(now)
			wait := (limit.Reset + time.Second).Truncate(time.Second)
			if limit.Cause == cause.None || limit.Remaining != 0 || wait < 3*time.Second || !enforce.DecideAll(now+int64(wait), ts) || l.Repeats(class) != 0 {
				t.Errorf("class %d, %d tickets: got %+v, then %v with %d early retries", class, tickets, limit, ts[0].Cause(), l.Repeats(class))
			}
		}
	}
}

// The class is in debt for four seconds. The call's other budget would have admitted it.
func TestARetryIsEarlyUntilTheCallsRetryAfter(t *testing.T) {
	for _, tickets := range []int{1, 2} {
		short, other := plain(10, 10), plain(10, 10)
		ts := []enforce.Ticket{ticketOf(short, 1), ticketOf(other, 1)}[:tickets]
		enforce.ChargeCompleted(now, []enforce.Ticket{ticketOf(short, 50)}, false)
		ts[0].Request.Client = 9
		enforce.DecideAll(now, ts)
		enforce.DecideAll(now+3*sec, ts)
		if got := short.Repeats(0); got != 1 {
			t.Errorf("%d tickets: got %d early retries", tickets, got)
		}
	}
}

func TestTheTicketsOfOneCallAddUpInEachBucket(t *testing.T) {
	type charge struct {
		class  int
		tenant uint64
		cost   int64
		peek   bool
	}
	for _, c := range []struct {
		charges []charge
		want    cause.Cause // of the last ticket
	}{
		{[]charge{{0, 0, 6, false}, {0, 0, 6, true}}, cause.None},
		{[]charge{{0, 0, 7, false}, {0, 0, 6, true}}, cause.Class},
		{[]charge{{0, 0, 7, true}, {0, 0, 6, true}}, cause.None},
		{[]charge{{1, 0, 7, false}, {0, 0, 6, true}}, cause.None},
		{[]charge{{1, 0, 12, false}, {0, 0, 9, true}}, cause.Budget},
		{[]charge{{1, 1, 4, false}, {1, 1, 4, true}}, cause.None},
		{[]charge{{1, 1, 5, false}, {1, 1, 4, true}}, cause.Each},
		{[]charge{{1, 1, 5, true}, {1, 1, 4, true}}, cause.None},
		{[]charge{{1, 2, 5, false}, {1, 1, 4, true}}, cause.None},
	} {
		l, steps := mixed(0), stepsOf(12, 12, 12)
		steps[0].Total = 20 * allocator.Unit
		l.Schedule().Set(0, steps)
		ts := []enforce.Ticket{ticketOf(plain(100, 100), 50)}
		for _, x := range c.charges {
			ts = append(ts, enforce.Ticket{Limiter: l, Request: enforce.Request{Class: x.class, Tenant: x.tenant, Cost: x.cost}, Peek: x.peek})
		}
		if ok := enforce.DecideAll(now, ts); ts[2].Cause() != c.want || ok != (c.want == cause.None) {
			t.Errorf("%v: got %v, want %v", c.charges, ts[2].Cause(), c.want)
		}
	}
}

// Whatever a frontend asks about an invalid ticket, nothing panics and no token moves.
func TestAnInvalidTicketIsRefusedForGoodAndChangesNothing(t *testing.T) {
	for _, r := range []enforce.Request{{Class: -1, Cost: 1}, {Class: 1, Cost: 1, Client: 9}, {Cost: 0}, {Cost: -5}} {
		for _, front := range []*enforce.Limiter{fair(enforce.LimiterConfig{}, nil), holdingPeriod(fair(enforce.LimiterConfig{}, nil), 100, advice())} {
			l := front
			ts := []enforce.Ticket{{Limiter: l, Request: r}, {Limiter: l, Request: r, Waits: true}}
			enforce.DecideAll(now, ts)
			ticket := &ts[0]
			ticket.CountCheck(now)
			ticket.ReportWaiting(now, time.Second, 1, 1)
			ticket.ReportWaitingCold(now)
			enforce.ChargeCompleted(now, ts, false)
			if ticket.Offer(now) || ticket.Decide(now) || !ticket.Binding(now).Cause.Final() || !enforce.OutlookOf(now, ts).Never {
				t.Errorf("%+v: got %+v", r, ticket.Binding(now))
			}
			got := fmt.Sprint(ticket.SmallestBucket(now), ticket.PeriodLimit(), ticket.FetchWait(now), ticket.AppendSupplies(nil, now), ticket.Withheld(), ticket.RetryAfter(now))
			if got != "0 0 0s [] <nil> 10s" || (ticket.Left(now).Quota > 0) != l.Has(r.Class) {
				t.Errorf("%+v: got %s and %+v", r, got, ticket.Left(now))
			}
			ticket.Restore(cause.None, 0)
			enforce.RefundAll(ts)
			if tokensOf(front) != 100 || countsOf(front, 0) != (enforce.Counts{}) || l.Awaited(now, 0) != (enforce.Queue{}) {
				t.Errorf("%+v: got %d tokens, %+v and %+v", r, tokensOf(front), countsOf(front, 0), l.Awaited(now, 0))
			}
		}
	}
}

func TestAnUnknownClassHasNoState(t *testing.T) {
	front := holdingPeriod(plain(100, 100), 100, advice())
	enforce.ChargeCompleted(now, []enforce.Ticket{ticketOf(front, 500)}, false)
	l := front
	for _, class := range []int{-1, 1} {
		if l.MayFetch(class) || l.Overloaded(now, class) || l.AccumulatesSlowly(class, 1000) || l.Debt(now, class) != 0 || l.Repeats(class) != 0 || l.Awaited(now, class) != (enforce.Queue{}) {
			t.Errorf("class %d has a state", class)
		}
	}
}

func TestTheCausesOfRecentRefusalsAreListedByClass(t *testing.T) {
	l := mixed(0)
	l.Decide(now, 0, 20)
	l.DecideRequest(now, &enforce.Request{Class: 2, Cost: 1, Client: 9}, nil)
	for _, at := range []int64{now, now + 3*sec} {
		l.DecideRequest(at, &enforce.Request{Class: 1, Cost: 8, Tenant: 1}, nil)
		l.DecideRequest(at, &enforce.Request{Class: 1, Cost: 1, Tenant: 1}, nil)
	}
	for _, c := range []struct {
		class int
		since int64
		want  []cause.Cause
	}{{0, 0, []cause.Cause{cause.TooLarge}}, {0, now + 2*sec, nil}, {1, now + 2*sec, []cause.Cause{cause.Each}}, {2, 0, nil}} {
		if got := l.RefusedSince(c.since, c.class); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
