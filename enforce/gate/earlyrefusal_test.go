package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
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

func TestRequestsThatCannotGetTheirKeyInTimeAreRefusedAtOnce(t *testing.T) {
	tenIn4s := policy.Amount{Units: 10, Period: 4 * time.Second}
	for name, row := range map[string]struct {
		limit              policy.Limit
		amounts            []policy.Amount
		passes, retryAfter int
	}{
		"window":       {policy.Limit{}, []policy.Amount{tenIn4s}, 30, 12},
		"sliding":      {policy.Limit{Sliding: true}, []policy.Amount{tenIn4s}, 30, 12},
		"strict":       {policy.Limit{Strict: true}, []policy.Amount{tenIn4s}, 30, 12},
		"bucket":       {policy.Limit{Burst: 5}, []policy.Amount{{Units: 1, Period: 3 * time.Second}}, 8, 12},
		"two amounts":  {policy.Limit{}, []policy.Amount{tenIn4s, {Units: 25, Period: time.Minute}}, 25, 60},
		"enough quota": {policy.Limit{}, []policy.Amount{{Units: 10, Period: time.Second}, {Units: 100, Period: time.Minute}}, 100, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				row.limit.Name = "per-key"
				row.limit.Per = []policy.Source{{From: policy.Header, Name: "X-Team"}}
				row.limit.Default.Amounts = row.amounts
				for i, m := range keylimittest.Three(t, 250*time.Microsecond) { // at the node that owns the key, and at the other nodes
					m.Set(keylimit.NewLimits([]policy.Limit{row.limit}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
					cfg := gate.Config{Name: "edge", Wait: 10 * time.Second, OnUnknown: gate.UnknownAllow, Backends: to(&url.URL{Scheme: "http", Host: "backend"})}
					g, err := gate.New(cfg, gate.Deps{Keys: &m.Service, Transport: &waitingGate{}, Now: func() int64 { return 0 }})
					if err != nil {
						t.Fatal(err)
					}
					flood(t, g, time.Duration(i%2)*time.Millisecond, row.passes, row.retryAfter)
					counts := m.Limits().Entries[0].Counts
					if admitted, refused := counts[keylimit.Admitted].Load(), counts[keylimit.Refused].Load(); admitted != int64(row.passes) || admitted+refused != 100 {
						t.Errorf("counted %d admitted and %d refused", admitted, refused)
					}
					g.Close()
					time.Sleep(61 * time.Second)
				}
			})
		})
	}
}

func TestRequestsThatCannotGetTheirBudgetInTimeAreRefusedAtOnce(t *testing.T) {
	allowanceOf := func(units int64) *enforce.Allowance {
		allowance, purse := &enforce.Allowance{}, &enforce.Purse{}
		purse.SetWhole(enforce.Whole{Per: "day", Amount: 100, Length: 24 * time.Hour, Sure: true})
		purse.Add(units)
		allowance.Set([]enforce.Window{{{Until: int64(time.Hour), Purse: purse}}})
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
			p.limiter.SetSchedule(p.now(), []enforce.Step{{Until: int64(time.Hour), Total: rate, Classes: []allocator.Rate{rate}}})
		})
		flood(t, p.Gate, 0, 100, 0)
	})
}
