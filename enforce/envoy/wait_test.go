package envoy_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// newFetchingFixture returns a fixture whose class low may fetch, but has no tokens and no peers.
func newFetchingFixture(t *testing.T) *fixture {
	w := newFixture(t, 0, 10)
	for w.lim.Decide(w.now.Load(), 1, 1).OK {
	}
	w.lim.Savings().AllowWaiting(1, sharedbucket.WaitLimit{All: 100})
	return w
}

func TestACallWaitsForTokensWithinItsDeadline(t *testing.T) {
	for name, tc := range map[string]struct {
		edit          func(*envoy.Config)
		call          *descriptor
		timeout, want time.Duration
	}{
		"a third is left for the response": {nil, web(), 600 * time.Millisecond, 400 * time.Millisecond},
		"at most a second":                 {nil, web(), time.Minute, time.Second},
		"a peek":                           {nil, hits(web(), 0), time.Minute, 0},
		"shadow mode":                      {func(c *envoy.Config) { c.Shadow = true }, web(), time.Minute, 0},
		"costs that come afterwards":       {func(c *envoy.Config) { c.Domains[0].CostsAfterwards = true }, web(), time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := rules()
				if tc.edit != nil {
					tc.edit(&cfg)
				}
				ctx, cancel := context.WithTimeout(t.Context(), tc.timeout)
				defer cancel()
				began := time.Now()
				res, err := newFetchingFixture(t).service(cfg).ShouldRateLimit(ctx, edge(tc.call))
				if took := time.Since(began); err != nil || took != tc.want || (res.GetOverallCode() == codeOK) != cfg.Shadow {
					t.Errorf("%v, %v after %v, want a refusal after %v", res.GetOverallCode(), err, took, tc.want)
				}
				time.Sleep(2 * time.Second) // in shadow mode, the call's ticket still waits
			})
		})
	}
}

func TestWaitingCallsAreAdmittedInTheOrderOfArrivalAcrossAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFetchingFixture(t)
		s := w.service(rules())
		admitted := make(chan int, 5)
		var calls sync.WaitGroup
		for i := range cap(admitted) {
			service := s
			calls.Go(func() {
				if res, _ := service.ShouldRateLimit(t.Context(), edge(web())); res.GetOverallCode() == codeOK {
					admitted <- i
				}
			})
			time.Sleep(time.Millisecond)
			var err error
			if s, err = s.Renew(rules(), w.limits); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2500 * time.Microsecond) // so that a later call would be the next to try, if each had a timer
		for want := range cap(admitted) {
			w.now.Add(int64(101 * time.Millisecond)) // one token
			if got := <-admitted; got != want {
				t.Errorf("call %d was admitted in place %d", got, want)
			}
			synctest.Wait()
		}
		calls.Wait()
	})
}

func TestShadowModeCountsWhatAWaitWouldAdmit(t *testing.T) {
	for _, c := range []struct {
		service, budget bool
		shadowedCalls   float64
	}{{true, false, 3}, {false, true, 0}, {true, true, 3}} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixtureOf(t, enforce.LimiterConfig{Classes: 2, Shadow: c.budget}, 0, 10)
			for w.lim.Decide(w.now.Load(), 1, 1).Reason == enforce.Admitted {
			}
			w.lim.Savings().AllowWaiting(1, sharedbucket.WaitLimit{All: 4})
			cfg := rules()
			cfg.Shadow = c.service
			s, began := w.service(cfg), time.Now()
			for range 5 {
				if res := ask(t, s, edge(web())); res.GetOverallCode() != codeOK || time.Since(began) > 0 {
					t.Errorf("%+v: %v after %v", c, res, time.Since(began))
				}
			}
			for range 2 {
				w.now.Add(int64(101 * time.Millisecond)) // one token
				time.Sleep(101 * time.Millisecond)
			}
			time.Sleep(time.Second)
			got := [...]float64{
				metric(t, s, "decisions_total"), metric(t, s, "refusals_total"),
				metric(t, s, "calls_total"), metric(t, s, "calls_total", "outcome=shadowed"),
			}
			if want := [...]float64{5, 3, 5, c.shadowedCalls}; got != want {
				t.Errorf("%+v: decisions, refusals, calls and shadowed calls are %v, want %v", c, got, want)
			}
		})
	}
}
