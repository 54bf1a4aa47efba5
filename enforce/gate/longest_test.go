package gate_test

import (
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestOfTwoSpentKeyLimitsTheClientIsToldTheLongerWait(t *testing.T) {
	long := keylimittest.Limit(1, policy.Source{From: policy.Client})
	long.Name, long.Default.Amounts[0].Period = "per-client", 12*time.Hour
	for _, path := range []string{"/", "/v1/check"} {
		k := newKeyed(t, gate.Config{}, keylimittest.Limit(1), long)
		k.do(path)
		a := k.do(path)
		wantHeader(t, a, "Retry-After", "43200")
		wantHeader(t, a, "RateLimit", `"per-client";r=0;t=43200`)
		wantHeader(t, a, "RateLimit-Policy", `"per-client";q=1;w=43200`)
	}
}

func TestAKeysRefusalNamesABudgetThatRefusesForLonger(t *testing.T) {
	for _, path := range []string{"/", "/v1/check"} {
		k := newKeyed(t, gate.Config{}, keylimittest.Limit(1))
		wantStatus(t, k.do(path), 200)
		const rate = allocator.Unit / 200
		k.lim.Schedule().Set(k.fixture.now.Load(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}})
		wantHeader(t, k.do(path), "Retry-After", "60") // the budget still has a token
		var byBudget response
		for _, key := range strings.Fields("a b c d e f") {
			byBudget = k.do(path, "X-Api-Key: "+key)
		}
		before, a := k.counts(1), k.do(path)
		for _, name := range []string{"Retry-After", "RateLimit", "RateLimit-Policy"} {
			wantHeader(t, a, name, byBudget.Header.Get(name))
		}
		if wait := a.Header.Get("Retry-After"); len(wait) != 3 || k.counts(1) != before {
			t.Errorf("Retry-After is %s, and the budget's counts went from %+v to %+v", wait, before, k.counts(1))
		}

		k.lim.Schedule().Set(k.fixture.now.Load(), []bucket.Step{{Until: math.MaxInt64, Classes: []allocator.Rate{0, 0}}})
		k.Advance(58 * time.Second)
		// The wait is short, because the node's share of the budget grows again once there is
		// demand.
		wantHeader(t, k.do(path), "Retry-After", "2")
	}
}

func TestATenantOverItsBoundIsToldOfASpentAllowance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		allowance, purse := &bucket.Allowance{}, &bucket.Purse{}
		purse.SetWhole(bucket.Whole{Per: "day", Amount: 1, Length: 24 * time.Hour, Sure: true})
		purse.Add(1)
		allowance.Set([]bucket.Window{{{Until: int64(5 * time.Hour), Purse: purse}}})
		each := []enforce.TenantConfig{{Rate: allocator.Unit / 50, Keys: 64}}
		p := newWaitingGate(t, enforce.LimiterConfig{Allowance: allowance, Tenants: each}, gate.Config{})
		time.Sleep(time.Minute)
		var w *httptest.ResponseRecorder
		for range 5 {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header.Set("X-Team", "a")
			w = httptest.NewRecorder()
			p.ServeHTTP(w, r)
			if got := w.Header().Get("RateLimit"); w.Code != 200 && (got != `"origin/all/day";r=0;t=17940` || w.Header().Get("Retry-After") != "17940") {
				t.Fatalf("%d %v", w.Code, w.Header())
			}
		}
		if w.Code != 429 {
			t.Errorf("status %d", w.Code)
		}
	})
}
