package ratelimit_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"

	"github.com/subak-io/subak/internal/ratelimit"
)

// The tests in this file cover features that envoyproxy/ratelimit added after the commit that
// model_test.go reproduces.

func TestACalendarMonthEndsOnTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := three(t, near, ratelimit.Settings{CalendarMonth: true}, strings.Replace(hundred, "hour", "month", 1))[0]
		const day = 24 * time.Hour
		for _, want := range []struct {
			month time.Month
			day   int
			left  uint32
			reset time.Duration
		}{{time.January, 1, 99, 31 * day}, {time.January, 31, 98, day}, {time.February, 1, 99, 29 * day}} {
			n.skew = time.Until(time.Date(2028, want.month, want.day, 0, 0, 0, 0, time.UTC))
			if st := n.request(t, call(descriptor("k", "v"))).Statuses[0]; st.LimitRemaining != want.left || st.DurationUntilReset.AsDuration() != want.reset {
				t.Errorf("got %v, want %+v", st, want)
			}
		}
	})
}

func TestTheFirstSpentQuotaOfAModelClosesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := three(t, near, ratelimit.Settings{Metadata: true}, `
domain: d
descriptors:
  - key: backend_name
    quota_mode: true
    rate_limit: {unit: hour, requests_per_unit: 100}
    descriptors: [{key: tenant, quota_mode: true, rate_limit: {unit: hour, requests_per_unit: 1}}]
`)[0]
		a, b, tenant := descriptor("backend_name", "a"), descriptor("backend_name", "b"), descriptor("backend_name", "a")
		tenant.Entries = append(tenant.Entries, descriptor("tenant", "ann").Entries...)
		check := func(want string, all ...*commonv3.RateLimitDescriptor) {
			t.Helper()
			res := n.request(t, call(all...))
			if got := fmt.Sprint(res.OverallCode, res.DynamicMetadata.AsMap()["passedBackends"]); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		check("OK [map[backend_name:a model_name_override:]]", a, tenant)
		check("OVER_LIMIT <nil>", a, tenant)
		check("OK [map[backend_name:b model_name_override:]]", a, tenant, b)
		check("OK [map[backend_name:a model_name_override:]]", a)
	})
}

func TestHeadersGoToTheBackendAndDescribeEachUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := three(t, near, ratelimit.Settings{UnitHeaders: true, RequestHeaders: ratelimit.Headers{Limit: "L", Remaining: "R", Reset: "T"}}, `
domain: d
descriptors:
  - {key: a, rate_limit: {unit: minute, requests_per_unit: 9}}
  - {key: b, rate_limit: {unit: week, requests_per_unit: 50}}
`)[0]
		words := func(all []*corev3.HeaderValue) (text string) {
			for _, h := range all {
				text += h.Key + "=" + h.Value + " "
			}
			return text
		}
		res := n.request(t, call(descriptor("a", "v"), costing(3, "a", "w"), descriptor("b", "v"), descriptor("c", "v")))
		const units = "RateLimit-Limit-Minutes=9 RateLimit-Remaining-Minutes=6 RateLimit-Limit-Weeks=50 RateLimit-Remaining-Weeks=49 "
		if back, on := words(res.ResponseHeadersToAdd), words(res.RequestHeadersToAdd); back != units || !strings.HasPrefix(on, "L=9 R=6 T=") {
			t.Errorf("the client gets %q, and the backend %q", back, on)
		}
	})
}

func TestRefundsHaveTheirOwnMetric(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, refund := three(t, near, ratelimit.Settings{}, hundred)[0], costing(3, "k", "v")
		refund.IsNegativeHits = true
		n.request(t, call(costing(5, "k", "v"), refund))
		if r := n.Stats().Rule([]byte("d.k")); r.TotalHits.Load() != 5 || r.NegativeHits.Load() != 3 {
			t.Errorf("%d hits and %d refunded, want 5 and 3", r.TotalHits.Load(), r.NegativeHits.Load())
		}
	})
}
