package gate_test

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/shed"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// Each letter in teams is one request from the team of that name. The gate is renewed after each
// request. Backend "a" has nearly all the weight.
func TestRequestsInFlightAreLimitedByTenantAndBackend(t *testing.T) {
	for name, tc := range map[string]struct {
		limits      proxy.Concurrency
		down, teams string
		want        []int
	}{
		"tenant":      {proxy.Concurrency{PerTenant: 2}, "", "xxxy", []int{200, 200, 429, 200}},
		"backend":     {proxy.Concurrency{PerBackend: 2}, "", "xxxxy", []int{200, 200, 200, 200, 503}},
		"queue":       {proxy.Concurrency{PerBackend: 1, Queue: 3, QueueTimeout: 1500 * time.Millisecond}, "", "xxxxxy", []int{200, 200, 200, 503, 503, 200}},
		"one is down": {proxy.Concurrency{PerBackend: 2}, "a", "xxx", []int{200, 200, 503}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, at := newFixture(t, 0, 100), map[string]*atomic.Int64{"a": {}, "b": {}}
			cfg := gate.Config{Concurrency: tc.limits, Tenant: charging.TenantSource{Header: "X-Team"}}
			g := w.bubbleGate(&cfg, func(r *http.Request) (time.Duration, error) {
				if r.URL.Host == tc.down {
					return 0, errNoConnection
				}
				defer at[r.URL.Host].Add(-1)
				if n := int(at[r.URL.Host].Add(1)); tc.limits.PerBackend > 0 && n > tc.limits.PerBackend {
					t.Errorf("%s: %d at %s", name, n, r.URL.Host)
				}
				time.Sleep(time.Second)
				return 0, nil
			})
			cfg.Backends[0].Weight = 100
			got, served := make([]int, len(tc.teams)), int64(0)
			var clients sync.WaitGroup
			for i, team := range tc.teams {
				present := g
				clients.Go(func() { got[i] = statusFor(present, "/", string(team)) })
				time.Sleep(time.Millisecond)
				g, _ = g.Renew(cfg, w.limits)
				if tc.want[i] == 200 {
					served++
				}
			}
			clients.Wait()
			if !slices.Equal(got, tc.want) || w.counts(1).Offered != served {
				t.Errorf("%s: %v with a demand of %d, want %v", name, got, w.counts(1).Offered, tc.want)
			}
		})
	}
}

func TestAnOverloadedProxyShedsTheLowClassFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, 1000, 1000)
		g := w.bubbleGate(&gate.Config{
			Shed:  shed.Load{Memory: 1}, // always exceeded
			Rules: []gate.Rule{{Match: matchspec.Match{Path: "/high"}, Target: gate.Target{Budget: "origin", Class: "high"}}},
		}, func(*http.Request) (time.Duration, error) { return 0, nil })
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			if status := statusFor(g, "/high", ""); status != 200 {
				t.Fatalf("high: %d", status)
			}
		}
		for range 10 {
			statusFor(g, "/low", "")
		}
		if n := metric(t, collector(g), "budget_gate_turned_away_total", "by=shed"); n != 10 || w.counts(1).Offered != 0 {
			t.Errorf("%v shed, with a demand of %d", n, w.counts(1).Offered)
		}
	})
}
