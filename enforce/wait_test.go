package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// fetching is a request for one unit at a limiter that earns 10/s, has no token left, and may fetch.
type fetching struct {
	limiter *enforce.Limiter
	tickets []enforce.Ticket
	wait    enforce.Wait
	most    time.Duration
	before  int64
}

func newFetching(most time.Duration) *fetching {
	f := &fetching{limiter: plain(10, 10), most: most}
	for f.limiter.Decide(now, 0, 1).OK {
	}
	f.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
	f.limiter.SetWritten(enforce.Written{Limit: 1000e6, Most: []allocator.Rate{1000e6, 1000e6}})
	f.tickets = []enforce.Ticket{{Limiter: f.limiter, Request: enforce.Request{Cost: 1}}}
	f.before = f.demand()
	return f
}

func (f *fetching) demand() int64 {
	counts := make([]enforce.Counts, f.limiter.Classes())
	f.limiter.Counts(counts)
	return counts[0].Offered - f.before
}

func (f *fetching) registered() int64 {
	units, _ := f.limiter.Savings().Waiting(0)
	return units
}

func (f *fetching) decide(after time.Duration) (admitted, done bool) {
	return f.wait.Decide(now+int64(after), f.tickets, func() time.Duration { return f.most })
}

func (f *fetching) flood() { f.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{}) }

func TestAWaitingRequestIsQueuedInEveryAttemptAndCountedOnce(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		most      time.Duration
		cost      int64
		floodedAt time.Duration
		admitted  bool
		took      time.Duration
	}{
		"admitted":                  {time.Second, 1, -1, true, 120 * ms},
		"late":                      {60 * ms, 1, -1, false, 60 * ms},
		"at most a second":          {time.Hour, 50, -1, false, time.Second},
		"no time left":              {-ms, 1, -1, false, 0},
		"flooded on arrival":        {time.Second, 1, 0, false, 0},
		"flooded while it waits":    {time.Second, 1, 20 * ms, true, 120 * ms},
		"beyond the limit on units": {time.Second, 101, -1, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFetching(tc.most)
			f.tickets[0].Request.Cost = tc.cost
			f.tickets[0].Queued = true // as after an earlier use
			for at := time.Duration(0); at <= tc.took; at += 20 * ms {
				if at == tc.floodedAt {
					f.flood()
				}
				if at == 100*ms { // the token is due now, give or take rounding
					continue
				}
				admitted, done := f.decide(at)
				if done != (at == tc.took) || admitted != (done && tc.admitted) || f.tickets[0].Queued != (at > 0) {
					t.Fatalf("at %v: admitted %v, done %v, queued %v", at, admitted, done, f.tickets[0].Queued)
				}
				if !done && (f.registered() != tc.cost || f.demand() != 0) {
					t.Fatalf("at %v: %d units are registered and %d counted", at, f.registered(), f.demand())
				}
			}
			if f.registered() != 0 || f.demand() != tc.cost {
				t.Errorf("afterwards %d units are registered and %d counted, want 0 and %d", f.registered(), f.demand(), tc.cost)
			}
		})
	}
}

func TestALargeRequestGoesOnWaitingWhileItsLimiterIsReplaced(t *testing.T) {
	f := newFetching(time.Minute)
	f.wait.Explicit, f.tickets[0].Request.Cost = true, 50
	f.decide(0)
	f.limiter.Succeed(now, enforce.LimiterConfig{Classes: 1}, []int{0}, []bucket.Step{{Until: 2 * now, Total: 10e6, Classes: []allocator.Rate{10e6}}})
	if _, done := f.decide(enforce.FetchPoll); done {
		t.Errorf("the wait has ended with the cause %s", f.tickets[0].Cause())
	}
}

func TestAWaitingRequestIsServedAlthoughALaterOneOfItsClientWasRefused(t *testing.T) {
	f := newFetching(time.Second)
	f.tickets[0].Request.Client = 7
	f.decide(0)
	later := enforce.Ticket{Limiter: f.limiter, Request: f.tickets[0].Request}
	if later.Decide(now) {
		t.Fatal("the later request was admitted")
	}
	if admitted, _ := f.decide(120 * time.Millisecond); !admitted {
		t.Errorf("the waiting request did not get its token: %v", f.tickets[0].Cause())
	}
}

func TestAWaitInVainDoesNotForgiveItsClientsEarlyRetries(t *testing.T) {
	f := newFetching(20 * time.Millisecond)
	f.tickets[0].Request.Client = 7
	f.decide(0)
	later := enforce.Ticket{Limiter: f.limiter, Request: f.tickets[0].Request}
	later.Decide(now) // the first refusal
	later.Decide(now) // an early retry, after which admissions no longer clear the record
	if admitted, done := f.decide(20 * time.Millisecond); admitted || !done {
		t.Fatalf("the waiting request: admitted %v, done %v", admitted, done)
	}
	before := f.limiter.Repeats(0)
	for range 2 {
		if !later.Decide(now + int64(900*time.Millisecond)) {
			t.Fatalf("an early retry is refused although the bucket is almost full: %v", later.Cause())
		}
	}
	if got := f.limiter.Repeats(0) - before; got != 2 {
		t.Errorf("%d of two requests count as early retries", got)
	}
}

// Its proxy would send it again, and it would count twice.
func TestARequestThatHadItsLastAttemptIsNeverUndecided(t *testing.T) {
	f := newFetching(time.Second)
	f.limiter.Buckets().AwaitLoans(1)
	f.wait.Resent = true
	if _, done := f.decide(0); done || !f.wait.StaysUndecided() {
		t.Fatal("a request that waits for loans is decided")
	}
	f.wait.GiveUp()
	if admitted, done := f.decide(time.Millisecond); admitted || !done || f.demand() != 1 || f.wait.StaysUndecided() {
		t.Errorf("admitted %t, done %t, counted %d times, undecided %t", admitted, done, f.demand(), f.wait.StaysUndecided())
	}
}

func TestAnAbandonedRequestIsCountedOnce(t *testing.T) {
	f := newFetching(time.Second)
	f.decide(0)
	f.wait.Abandon()
	if f.registered() != 0 || f.demand() != 1 {
		t.Errorf("%d units are registered and %d counted, want 0 and 1", f.registered(), f.demand())
	}
}

func TestARequestThatDoesNotWaitAllocatesNothingAndAsksForNoDeadline(t *testing.T) {
	l := plain(100, 100)
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 1})
	outcomes := map[bool]int{false: 0, true: 0}
	allocs := testing.AllocsPerRun(200, func() {
		var wait enforce.Wait
		tickets := [1]enforce.Ticket{{Limiter: l, Request: enforce.Request{Cost: 2}}}
		admitted, _ := wait.Decide(now, tickets[:], func() time.Duration {
			t.Fatal("the request asks for its deadline")
			return 0
		})
		outcomes[admitted]++
	})
	if allocs != 0 || outcomes[true] == 0 || outcomes[false] == 0 {
		t.Errorf("%v allocations, and the outcomes %v", allocs, outcomes)
	}
}
