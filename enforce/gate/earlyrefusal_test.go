package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
)

// flood sends 100 requests, gap apart, and checks how many pass. The others must be refused
// immediately, with a Retry-After of about retryAfter seconds.
func flood(t *testing.T, g *gate.Gate, gap time.Duration, passes, retryAfter int) {
	t.Helper()
	var (
		clients sync.WaitGroup
		mu      sync.Mutex
		passed  int
		faults  []string
	)
	for range 100 {
		clients.Go(func() {
			r, w, began := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), httptest.NewRecorder(), time.Now()
			r.Header.Set("X-Team", "a")
			g.ServeHTTP(w, r)
			mu.Lock()
			defer mu.Unlock()
			binding, _ := strconv.Atoi(w.Header().Get("Retry-After"))
			if w.Code == http.StatusOK {
				passed++
			} else if time.Since(began) > 100*time.Millisecond || binding < retryAfter-1 || binding > retryAfter+1 ||
				!strings.HasSuffix(w.Header().Get("RateLimit"), fmt.Sprint(";r=0;t=", binding)) {
				faults = append(faults, fmt.Sprint(w.Code, " after ", time.Since(began), " with ", w.Header()))
			}
		})
		time.Sleep(gap)
	}
	clients.Wait()
	if passed != passes {
		t.Errorf("%d requests passed, want %d", passed, passes)
	}
	if len(faults) > 0 {
		t.Errorf("%d refusals were late or did not say about %d s, such as %s", len(faults), retryAfter, faults[0])
	}
}

func TestRequestsThatCannotGetTheirBudgetInTimeAreRefusedAtOnce(t *testing.T) {
	allowanceOf := func(units int64) *bucket.Allowance {
		allowance, purse := &bucket.Allowance{}, &bucket.Purse{}
		purse.SetWhole(bucket.Whole{Per: "day", Amount: 100, Length: 24 * time.Hour, Sure: true})
		purse.Add(units)
		allowance.Set([]bucket.Window{{{Until: int64(time.Hour), Purse: purse}}})
		return allowance
	}
	for name, row := range map[string]struct {
		limiter            enforce.LimiterConfig
		passes, retryAfter int
	}{
		"class":     {enforce.LimiterConfig{Burst: time.Second}, 10 + 42, 5},
		"each":      {enforce.LimiterConfig{Burst: time.Second, Tenants: []enforce.TenantConfig{{Rate: 2 * allocator.Unit, Keys: 64}}}, 2 + 8, 5},
		"allowance": {enforce.LimiterConfig{Burst: time.Second, Allowance: allowanceOf(20)}, 20, 3540},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newWaitingGate(t, row.limiter, gate.Config{Wait: 4250 * time.Millisecond})
				p.limiter.SetWritten(enforce.Written{Limit: 10 * allocator.Unit})
				time.Sleep(time.Minute)
				flood(t, p.Gate, 0, row.passes, row.retryAfter)
				c := collector(p.Gate)
				if refusals, waits := metric(t, c, "budget_gate_refusals_total"), metric(t, c, "budget_gate_waits_total", "ending=refused"); refusals != float64(100-row.passes) || waits != refusals {
					t.Errorf("counted %v refusals, and %v waits that ended so", refusals, waits)
				}
			})
		})
	}
}

func TestARequestWaitsIfALargerShareCouldServeItInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newWaitingGate(t, enforce.LimiterConfig{}, gate.Config{Wait: 5 * time.Second})
		p.limiter.SetWritten(enforce.Written{Limit: 30 * allocator.Unit})
		time.AfterFunc(time.Second, func() {
			const rate = 30 * allocator.Unit
			p.limiter.Schedule().Set(p.now(), []bucket.Step{{Until: int64(time.Hour), Total: rate, Classes: []allocator.Rate{rate}}})
		})
		flood(t, p.Gate, 0, 100, 0)
	})
}
