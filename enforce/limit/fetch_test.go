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
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// fetching returns a class that earns one token a minute and may fetch, but has no peers.
func fetching(t *testing.T) (class *limit.Class, l *enforce.Limiter, now func() int64) {
	began := time.Now()
	now = func() int64 { return int64(time.Since(began)) }
	l = enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	rate := allocator.Unit / 60
	l.SetSchedule(0, []enforce.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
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
			name string
			do   func()
			want int64
		}{
			{"all callers fetch", func() { time.Sleep(500 * time.Millisecond) }, 10},
			{"only the first goes on", func() { time.Sleep(time.Second) }, 1},
			{"all have left", func() { cancel(); callers.Wait() }, 0},
		} {
			step.do()
			synctest.Wait()
			l.Counts(after)
			waiting, _ := l.Savings().Waiting(0)
			if demand := after[0].Offered - before[0].Offered + waiting - l.Awaited(now(), 0).Offered; waiting != step.want || demand != 10 {
				t.Errorf("%s: %d units wait and %d are demand, want %d and 10", step.name, waiting, demand, step.want)
			}
		}
	})
}

func TestWaitGivesUpOnItsDeadlineAfterAFetchThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class, _, now := fetching(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := class.Wait(ctx); !errors.Is(err, limit.ErrDeadline) || now() != int64(time.Second) {
			t.Errorf("%v after %v, want ErrDeadline after a second", err, time.Duration(now()))
		}
	})
}
