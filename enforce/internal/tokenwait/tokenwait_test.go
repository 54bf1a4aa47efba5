package tokenwait_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func now() int64 { return time.Now().UnixNano() }

// empty returns a limiter without tokens, at which up to 100 units may wait.
func empty(cfg enforce.LimiterConfig, rate allocator.Rate) *enforce.Limiter {
	cfg.Classes, rate = 1, rate*allocator.Unit
	l := enforce.NewLimiter(cfg, now())
	l.Schedule().Set(now(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
	l.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
	return l
}

func ticketOf(l *enforce.Limiter, cost int64) enforce.Ticket {
	return enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: cost, Tenant: 7}}
}

func countsOf(l *enforce.Limiter) enforce.Counts {
	var counts [1]enforce.Counts
	l.Counts(counts[:])
	return counts[0]
}

// The wait lasts at most 512 ms. Its token is due after 100 ms, unless the rate is 0.
func TestHoweverAWaitEndsTheRequestIsCountedOnceAndNoLongerRegistered(t *testing.T) {
	const most = 512 * time.Millisecond
	for name, c := range map[string]struct {
		rate      allocator.Rate
		interrupt string // 52 ms after the arrival, when the node also receives a token
		want      queue.EndReason
		admitted  int64
	}{
		"admitted":                     {10, "", queue.Done, 1},
		"late":                         {0, "", queue.TimedOut, 0},
		"its caller takes no token":    {10, "cancel", queue.Canceled, 0},
		"a last attempt at a shutdown": {10, "stop", queue.Stopped, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, stop := empty(enforce.LimiterConfig{}, c.rate), make(chan struct{})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.interrupt != "" {
				time.AfterFunc(52*time.Millisecond, func() {
					l.Transfer(now(), 0, 1)
					map[string]func(){"cancel": cancel, "stop": func() { close(stop) }}[c.interrupt]()
				})
			}
			var w enforce.Wait
			ts := []enforce.Ticket{ticketOf(l, 1)}
			try := func() bool {
				_, done := w.Decide(now(), ts, func() time.Duration { return most })
				return done
			}
			try()
			got := tokenwait.Block(ctx, &queue.Queue{}, queue.Call{Stop: stop}, &w, try)
			if registered, _ := l.Savings().Waiting(0); got != c.want || registered != 0 || countsOf(l).Offered != 1 || countsOf(l).Admitted != c.admitted {
				t.Errorf("%s: got %v and %+v, with %d units registered", name, got, countsOf(l), registered)
			}
		})
	}
}

func TestACallHasAllCostsAndIsFairOnlyIfEveryClassIs(t *testing.T) {
	fair, plain := ticketOf(empty(enforce.LimiterConfig{Fair: []*tenant.FairConfig{{Keys: 4}}}, 1), 2), ticketOf(empty(enforce.LimiterConfig{}, 1), 2)
	for i, ts := range [][]enforce.Ticket{{fair, fair}, {fair, plain}, {plain, fair}} {
		if got := tokenwait.Call(5, ts); got.Cost != 4 || got.LaneKey != (queue.LaneKey{Pool: 5, Tenant: 7, PoolIsFair: i == 0}) {
			t.Errorf("call %d: got %+v", i, got)
		}
	}
}

func TestAWaitLeavesTimeBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		got := []time.Duration{tokenwait.BeforeResponse(ctx), tokenwait.BeforeSending(tokenwait.Left(ctx)), tokenwait.BeforeResponse(t.Context())}
		if want := []time.Duration{4 * time.Second, 3 * time.Second, enforce.FetchWaitMax}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestAPredictionReportsWhatEnforcementWouldHaveDoneWithoutDelayingItsRequest(t *testing.T) {
	for name, c := range map[string]struct {
		rate      allocator.Rate
		cost      int64
		onArrival bool
		want      cause.Cause
		charged   int64
	}{
		"admitted after a wait": {10, 1, false, cause.None, 3},
		"refused after a wait":  {0, 1, false, cause.NoShare, 0},
		"refused on arrival":    {10, 11, true, cause.TooLarge, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := empty(enforce.LimiterConfig{Shadow: true}, c.rate), time.Now()
			request := []enforce.Ticket{{}, ticketOf(l, c.cost)}
			request[1].Defers = true
			request[1].Decide(now())
			var p tokenwait.Prediction
			source := tokenwait.Source{Index: 1, Budget: "origin", Decisions: new(cause.Counts)}
			p.Add(request, source)
			refused := p.Fetch(request, &queue.Queue{}, queue.Call{Most: time.Second}, now)
			if refused != c.onArrival || (request[1].Cause() != cause.None) != refused || time.Since(began) != 0 {
				t.Errorf("%s: got %t with the cause %v after %v", name, refused, request[1].Cause(), time.Since(began))
			}
			request[1].Request.Cost = 3
			p.Correct(request, now)
			time.Sleep(2 * time.Second)
			synctest.Wait() // orders the reads below after the goroutine of the prediction
			ticket, by := p.Refusal()
			if p.Refused() != (c.want != cause.None) || ticket != nil && by != source || source.Decisions[c.want].Load() != 1 || countsOf(l).Admitted != c.charged {
				t.Errorf("%s: refused %t by %+v, with %+v", name, p.Refused(), by, countsOf(l))
			}
			called := false
			p.Then(func() { called = true })
			if !called {
				t.Errorf("%s: the known outcome is not reported", name)
			}
		})
	}
}
