package limit_test

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// fetching returns a class that earns one token a minute and may fetch, but has no peers.
func fetching(t *testing.T) (class *limit.Class, l *enforce.Limiter, now func() int64) {
	began := time.Now()
	now = func() int64 { return int64(time.Since(began)) }
	l = enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	rate := allocator.Unit / 60
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
	set := limit.NewSet(limit.Config{Limits: gate.Budgets{{Name: "b", Classes: []string{"c"}, Limiter: l}}, Now: now})
	class, err := set.Class("b", "c")
	if err != nil {
		t.Fatal(err)
	}
	class.Allow() // empties the bucket, if it starts with a token
	return class, l, now
}

func TestWaitingCallersFetchAndAreDemandOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class, l, now := fetching(t)
		before, after := make([]enforce.Counts, 1), make([]enforce.Counts, 1)
		l.Counts(before)
		ctx, cancel := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { class.Wait(ctx) })
		}
		for _, step := range []struct {
			name           string
			do             func()
			first, counted int64
		}{
			{"the first fetches for all", func() { time.Sleep(1500 * time.Millisecond) }, 1, 0},
			{"all have left", func() { cancel(); callers.Wait() }, 0, 10},
		} {
			step.do()
			synctest.Wait()
			l.Counts(after)
			first, _ := l.Savings().Waiting(0)
			if counted := after[0].Offered - before[0].Offered; first != step.first || counted != step.counted {
				t.Errorf("%s: %d units are registered and %d counted, want %d and %d", step.name, first, counted, step.first, step.counted)
			}
			if queued := l.Awaited(now(), 0).Units; first > 0 && queued != 10 {
				t.Errorf("%s: %d units are demand, want 10", step.name, queued)
			}
		}
	})
}

func TestWaitGivesUpOnItsDeadlineOncePeersHaveNoTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class, l, now := fetching(t)
		l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{Stored: 5e6})
		time.AfterFunc(time.Second, func() { l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{}) })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err := class.Wait(ctx)
		if took := time.Duration(now()); !errors.Is(err, limit.ErrDeadline) || took < time.Second || took > 1100*time.Millisecond {
			t.Errorf("%v after %v, want ErrDeadline after a second", err, took)
		}
	})
}

func TestAServersRequestWaitsForTokensWithinItsContext(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		timeout, canceledAt time.Duration
		flooded             bool
		want                time.Duration
	}{
		"a third is left for the response": {300 * ms, time.Hour, false, 200 * ms},
		"at most a second":                 {time.Minute, time.Hour, false, time.Second},
		"the client leaves":                {time.Minute, 42 * ms, false, 42 * ms},
		"a flood":                          {time.Minute, time.Hour, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				class, l, now := fetching(t)
				if tc.flooded {
					l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{})
				}
				before, after := make([]enforce.Counts, 1), make([]enforce.Counts, 1)
				l.Counts(before)
				ctx, cancel := context.WithTimeout(t.Context(), tc.timeout)
				defer cancel()
				defer time.AfterFunc(tc.canceledAt, cancel).Stop()
				d := tokenwait.Decide(ctx, class, limit.Call{})
				if took := time.Duration(now()); d.OK || took != tc.want || d.RetryAfter() <= 0 {
					t.Errorf("%+v after %v, want a refusal after %v", d.Verdict, took, tc.want)
				}
				l.Counts(after)
				waiting, _ := l.Savings().Waiting(0)
				if demand := after[0].Offered - before[0].Offered; waiting != 0 || demand != 1 {
					t.Errorf("%d units wait and %d are demand, want 0 and 1", waiting, demand)
				}
			})
		})
	}
}

// newOpenClass returns a class that earns 10/s and may fetch, and its set.
func newOpenClass(t *testing.T, now func() int64) (*limit.Class, *limit.Set) {
	return openClassOf(t, enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0), now)
}

func openClassOf(t *testing.T, l *enforce.Limiter, now func() int64) (*limit.Class, *limit.Set) {
	rate := 10 * allocator.Unit
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
	set := limit.NewSet(limit.Config{Limits: gate.Budgets{{Name: "b", Classes: []string{"c"}, Limiter: l}}, Now: now})
	class, err := set.Class("b", "c")
	if err != nil {
		t.Fatal(err)
	}
	return class, set
}

func TestCloseRefusesAWaitingRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		class, set := newOpenClass(t, func() int64 { return int64(time.Since(began)) })
		time.AfterFunc(12*time.Millisecond, set.Close)
		d := tokenwait.Decide(t.Context(), class, limit.Call{Cost: 5})
		if took := time.Since(began); d.OK || took != 15*time.Millisecond {
			t.Errorf("%+v after %v, want a refusal in the next attempt", d.Verdict, took)
		}
	})
}

func TestARequestThatFindsATokenAllocatesNothingAndReadsTheClockOnce(t *testing.T) {
	var readings int64
	class, _ := newOpenClass(t, func() int64 {
		readings++
		return readings * int64(time.Second)
	})
	allocs := testing.AllocsPerRun(99, func() {
		if !tokenwait.Decide(t.Context(), class, limit.Call{}).OK || class.Wait(t.Context()) != nil {
			t.Fatal("refused")
		}
	})
	if allocs != 0 || readings != 200 {
		t.Errorf("%v allocations a request, and %d readings for 200 requests", allocs, readings)
	}
}

func TestShadowModeCountsWhatARequestsWaitWouldAdmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Shadow: true}, 0)
		class, _ := openClassOf(t, l, func() int64 { return int64(time.Since(began)) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		for range 20 {
			if d := tokenwait.Decide(ctx, class, limit.Call{}); !d.OK || time.Since(began) > 0 {
				t.Errorf("%+v after %v", d.Verdict, time.Since(began))
			}
		}
		cancel() // the tickets outlive their requests
		time.Sleep(time.Second)
		counts := make([]enforce.Counts, 1)
		l.Counts(counts)
		if got := counts[0]; got.Admitted != 6 || got.Refused != 14 {
			t.Errorf("got %+v, want the 6 tokens of two thirds of a second", got)
		}
	})
}
