// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

// For any rate, cost and weight: fairness admits nothing that a plain bucket would refuse, Peek
// agrees with the decision, and after an idle period every request that fits in the bucket passes.
func TestFairOnlyRefusesAndNeverForLong(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Int64Range(1, 1e11).Draw(t, "rate")
		weight := func() tenant.Weight { return tenant.Weight(rapid.Int64Range(1, 1e6).Draw(t, "weight")) }
		cfg := fairClass(tenant.FairConfig{
			Weights: map[string]tenant.Weight{"a": weight(), "b": weight()}, Together: rapid.Bool().Draw(t, "together"),
			RetryBudget: 2e6 * rapid.Int64Range(0, 2).Draw(t, "retries"),
		})
		cfg.Cores = 1 // Peek does not see the part of a bucket that is set aside for per-core leases
		fair := limiter(cfg, perSecond(rate))
		plain, now := limiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, perSecond(rate)), int64(0)
		for range 100 {
			pause := rapid.SampledFrom([]int64{0, 0, 1e6, 1e8, 1e9, 2e10, 1e13}).Draw(t, "pause")
			now += pause
			r := requestOf(rapid.SampledFrom([]string{"a", "b", "c", ""}).Draw(t, "name"), rapid.Int64Range(1, rate).Draw(t, "cost"))
			r.Client, r.Flow = rapid.Uint64Range(0, 2).Draw(t, "client"), tenant.Flow(rapid.Uint64Range(0, 16).Draw(t, "flow"))
			peeked, v := peek(fair, now, r), fair.DecideRequest(now, &r, nil)
			if peeked.OK != v.OK || v.OK && !plain.Decide(now, 0, r.Cost).OK || !v.OK && pause >= 2e10 {
				t.Fatalf("peeked %+v, decided %+v", peeked, v)
			}
			if wait := ticket(fair, r).StaggeredRetryAfter(now); !v.OK && (wait < 0 || wait > 4*time.Minute) || ticket(fair, r).Left(now).Remaining < 0 {
				t.Fatalf("Retry-After %v, quota %+v", wait, ticket(fair, r).Left(now))
			}
		}
	})
}
