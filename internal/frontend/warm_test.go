package frontend

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestRequestsMayWaitForTwiceAsLongAsTheFirstShareTook(t *testing.T) {
	for shareAt, want := range map[time.Duration]time.Duration{0: 0, 305 * time.Millisecond: 620 * time.Millisecond, time.Hour: warmMax} {
		synctest.Test(t, func(t *testing.T) {
			start, l := time.Now(), enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
			m := &Manager{deps: Deps{Now: func() int64 { return 0 }, waitQueue: new(queue.Queue), Budgets: func() gate.Budgets {
				if time.Since(start) >= shareAt {
					l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Unit, Classes: []allocator.Rate{allocator.Unit}}})
				}
				return gate.Budgets{{Classes: []string{"default"}, Limiter: l}}
			}}}
			m.deps.waitQueue.SetCold(true)
			if err := m.warmUp(t.Context()); err != nil || time.Since(start) != want || m.deps.waitQueue.Cold() {
				t.Errorf("with a share after %v the warm-up ends after %v (%v), want %v", shareAt, time.Since(start), err, want)
			}
		})
	}
}

func TestAProxyAcceptsWithoutAShareButWaitsBrieflyForItsKeys(t *testing.T) {
	empty := gate.Budgets{{Classes: []string{"default"}, Limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)}}
	for counts, want := range map[bool]time.Duration{true: 0, false: warmMax} {
		synctest.Test(t, func(t *testing.T) {
			m := &Manager{deps: Deps{Now: func() int64 { return 0 }, Budgets: func() gate.Budgets { return empty }, CountsKeys: func() bool { return counts }}}
			start := time.Now()
			if err := m.onceKeysCount(func(context.Context) error { return nil })(t.Context()); err != nil || time.Since(start) != want {
				t.Errorf("counts keys: %v; it accepts after %v (%v), want %v", counts, time.Since(start), err, want)
			}
		})
	}
}

func TestRequestsMayWaitForOneTermAfterAnotherNodesProxyArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const term = 3 * time.Second
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
		m := &Manager{
			cfg:   &config.Config{Gossip: config.Gossip{Term: term}},
			deps:  Deps{waitQueue: new(queue.Queue), Budgets: func() gate.Budgets { return gate.Budgets{{Limiter: l}} }},
			start: func(run func(context.Context) error) { go run(t.Context()) },
		}
		m.deps.Limit = func(string) allocator.Rate { return 10 * allocator.Unit }
		want := func(after time.Duration, open bool) {
			t.Helper()
			synctest.Sleep(after)
			admitted, done := l.Savings().Arrive(0, sharedbucket.Arrival{Cost: 1, Wait: time.Second}).Try(0)
			if admitted || done == open {
				t.Errorf("a request without a token waits: %t, want %t", !done, open)
			}
		}
		want(0, false)
		m.awaitLoans()
		m.endWarmUp()
		want(term/2, true)
		m.awaitLoans() // a second proxy does not prolong it
		want(term/2-time.Millisecond, true)
		want(time.Millisecond, false)
		m.awaitLoans()
		want(term-time.Millisecond, true)
		want(time.Millisecond, false)
	})
}
