package httplimit_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

// lowestFactor makes 100 calls per second for eight seconds, and returns the lowest factor by which
// the adaptive limit scaled the rate.
func lowestFactor(w *fixture, call func(nth int)) int64 {
	second, lowest := adapttest.Follow(w.budgets[0].Limiter.Origin(), 100), int64(adapt.One)
	for nth := range 800 {
		call(nth)
		if nth%100 == 99 {
			lowest = min(lowest, second().Factor)
		}
	}
	return lowest
}

func TestAQuotaThatIsStatedToEachCallerOfAProgramLowersNothing(t *testing.T) {
	for _, accounts := range []int{1, 20} {
		w, used := newFixture(), map[int]int{}
		class := w.class(t, "low")
		lowest := lowestFactor(w, func(nth int) {
			used[nth%accounts]++
			class.Begin(limit.Call{}).End(limit.Answer{Status: http.StatusOK, Header: http.Header{
				"Ratelimit":        {`"hour";a=` + strconv.Itoa(1000-used[nth%accounts]) + ";w=3600"},
				"Ratelimit-Policy": {`"hour";q=1000;w=3600`},
			}})
		})
		if lowered := lowest < adapt.One; lowered != (accounts == 1) {
			t.Errorf("%d accounts: the factor fell to %d ppm", accounts, lowest)
		}
	}
}

func TestAHandlerThatRefusesOneUserLowersNothing(t *testing.T) {
	for _, refusesAll := range []bool{false, true} {
		w := newFixture()
		var now int64
		// Each clock reading adds a second, so the budget admits every request.
		w.set = limit.NewSet(limit.Config{Limits: w.budgets, Now: func() int64 { now += 1e9; return now }})
		wrap, _ := httplimit.New(httplimit.Config{Class: w.class(t, "low")})
		h := wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if refusesAll || r.Header.Get("X-User") == "heavy" {
				w.Header().Set("Retry-After", "30")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}))
		lowest := lowestFactor(w, func(nth int) {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header.Set("X-User", map[bool]string{true: "light", false: "heavy"}[nth%20 == 0])
			h.ServeHTTP(httptest.NewRecorder(), r)
		})
		if lowered := lowest < adapt.One; lowered != refusesAll {
			t.Errorf("all refused %t: the factor fell to %d ppm", refusesAll, lowest)
		}
	}
}
