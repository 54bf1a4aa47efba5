package enforce

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestACallWaitsBrieflyOnlyIfSharedTokensCanArrive(t *testing.T) {
	const now, rate = int64(time.Hour), 1000 * bucket.Unit // one of three nodes, with an empty bucket
	for _, c := range []struct {
		name          string
		tokens        int64
		dry, lasting  bool
		why           cause.Cause
		coming, retry time.Duration
	}{
		{"peers may have them", 8000, false, false, cause.Class, callWaitMax, 9 * time.Second},
		{"they are about to be earned", 1000, true, false, cause.Class, callWaitMax, time.Second},
		{"nobody has them", 8000, true, false, cause.Class, 0, 9 * time.Second},
		{"a lasting overload", 1000, true, true, cause.Class, 0, time.Second},
		{"the wait is at most a period", 170_000, true, true, cause.Class, 0, time.Minute},
		{"above the whole limit", 180_001, false, false, cause.OverLimit, 0, time.Minute},
	} {
		l := NewLimiter(LimiterConfig{Classes: 1, LargestCost: 1000}, now)
		l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Rate(rate), Classes: []allocator.Rate{allocator.Rate(rate)}}})
		l.Savings().SetRoom(now, &sharedbucket.Capacity{Own: 57 * rate, Parts: []int64{57 * rate}})
		l.Savings().Advise(0, sharedbucket.Advice{
			Whole: 180 * rate, Period: time.Minute, Most: 140 * rate, Rate: rate, All: 3 * rate, Dry: c.dry, Lasting: c.lasting,
		})
		ticket := Ticket{Limiter: l, Request: Request{Cost: 1000}, Extra: c.tokens - 1000}
		ticket.Decide(now)
		if why, coming, retry := ticket.Cause(), ticket.FetchWait(now), ticket.RetryAfter(now); why != c.why || coming != c.coming || retry != c.retry {
			t.Errorf("%s: refused by %v, waits for %v, comes back after %v", c.name, why, coming, retry)
		}
	}
}

// A starting node fills its bucket one step before the core gives its first advice.
func TestACallNeedsItsEntireEstimateBeforeTheFirstAdvice(t *testing.T) {
	const now, rate = int64(time.Hour), 1000 * bucket.Unit
	l := NewLimiter(LimiterConfig{Classes: 1, LargestCost: 1000}, now)
	l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Rate(rate), Classes: []allocator.Rate{allocator.Rate(rate)}}})
	l.Savings().SetRoom(now, &sharedbucket.Capacity{Own: 60 * rate, Parts: []int64{60 * rate}})
	l.Savings().Deposit(now, 0, 30*rate)
	for i, want := range []bool{true, false} {
		ticket := Ticket{Limiter: l, Request: Request{Cost: 1000}, Extra: 19_000}
		ticket.Decide(now)
		if ticket.OK() != want {
			t.Errorf("call %d of 20,000 tokens from a bucket with 30,000: admitted %v", i+1, ticket.OK())
		}
	}
}

func TestAGuessAloneRefusesNoCallForGood(t *testing.T) {
	const now, rate = int64(time.Hour), 1000 * bucket.Unit
	l := NewLimiter(LimiterConfig{Classes: 1, LargestCost: 1000}, now)
	l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Rate(rate), Classes: []allocator.Rate{allocator.Rate(rate)}}})
	l.Savings().SetRoom(now, &sharedbucket.Capacity{Own: 57 * rate, Parts: []int64{57 * rate}})
	l.Savings().Advise(0, sharedbucket.Advice{Whole: 60 * rate, Period: time.Minute, Most: 57 * rate, Rate: rate, All: rate})
	l.Savings().Deposit(now, 0, 57*rate)
	for _, guessed := range []int64{0, 20_000} {
		ticket := Ticket{Limiter: l, Request: Request{Cost: 1000}, Extra: 69_000, Guessed: guessed}
		if ticket.Decide(now) != (guessed > 0) {
			t.Errorf("70,000 tokens of which %d are guessed, with a limit of 60,000: %v", guessed, ticket.Cause())
		}
	}
}
