package enforce_test

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/tenant"
)

// BenchmarkFairTwoBudgets simulates a call to a language model. One of 1,000 tenants is charged a
// request and a token estimate in two fair budgets, then the estimate is corrected and the tenant's
// quota is read.
func BenchmarkFairTwoBudgets(b *testing.B) {
	requests := make([]enforce.Request, 1000)
	for i := range requests {
		requests[i] = requestOf(strconv.Itoa(i), 1)
	}
	for _, tc := range []struct {
		name string
		rate allocator.Rate // request limit; requests arrive at 100,000 per second
	}{{"admitted", 400_000}, {"half refused", 50_000}} {
		b.Run(tc.name, func(b *testing.B) {
			calls, tokens := enforce.NewLimiter(fairClass(tenant.FairConfig{}), 0), enforce.NewLimiter(fairClass(tenant.FairConfig{}), 0)
			for l, rate := range map[*enforce.Limiter]allocator.Rate{calls: tc.rate * allocator.Unit, tokens: 1000 * tc.rate * allocator.Unit} {
				l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
			}
			charges, costs := []enforce.Ticket{{Limiter: calls}, {Limiter: tokens}}, []int64{1, 300}
			now := int64(time.Second)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				now += 10_000
				r := requests[i*7%len(requests)]
				charges[0].Request, charges[1].Request = r, r
				charges[1].Request.Cost = 200
				if enforce.DecideAll(now, charges) {
					enforce.AdjustAll(now, charges, costs)
				} else {
					ticket(calls, r).StaggeredRetryAfter(now)
				}
				ticket(calls, r).Left(now)
			}
		})
	}
}
