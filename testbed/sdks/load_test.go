//go:build sdks

package sdks

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
)

// served checks that the provider has refused nothing, and has served all calls that did not fail.
func (g *gateway) served(a *account, outcomes []outcome) {
	g.t.Helper()
	var want int64
	for _, o := range outcomes {
		want += int64(o.calls - o.failed)
	}
	got := a.Totals()
	if got.Served != want || want == 0 || got.Unauthorized > 0 {
		g.t.Errorf("the applications got %d answers, and the provider has seen %+v", want, got)
	}
	g.expect(got.Refused == 0, "the provider refused %d calls", got.Refused)
}

// All calls go to one node, and together need more than a third of the account's tokens.
func TestFiftyParallelCallsToAnIdleAccountPass(t *testing.T) {
	eachSDK(t, func(t *testing.T, sdk string) {
		limits := provider.Limits{Requests: 500, Tokens: 200_000}
		a := newAccount(t, limits)
		g := newGateway(t, sdk, a.url, limits).start()
		got := g.run(traffic{team: "search", nodes: []int{0}, count: 50, prompt: 1500, output: 500})
		g.served(a, got)
		g.expect(got[0].failed == 0, "%v", got[0])
		g.figure(got[0].retried == 0, got[0].fewRetried(), "%d calls needed a retry", got[0].retried)
	})
}

func TestLargePromptsAtHalfLoadDelayNoSmallCall(t *testing.T) {
	eachSDK(t, func(t *testing.T, sdk string) {
		limits := provider.Limits{Requests: 5000, Tokens: 600_000}
		a := newAccount(t, limits)
		g := newGateway(t, sdk, a.url, limits).start()
		got := g.run(
			traffic{team: "search", nodes: allNodes, count: 100, prompt: 400, output: 100, every: 100 * time.Millisecond},
			traffic{team: "batch", nodes: []int{0}, count: 4, prompt: 100_000, output: 500, from: 2 * time.Second, every: time.Second})
		g.served(a, got)
		g.expect(got[1].failed == 0, "large: %v", got[1])
		g.expect(got[0].failed == 0, "small: %v", got[0])
		g.figure(got[0].slowest <= time.Second, got[0].slowest <= 2*time.Second, "the slowest small call took %v; at most 1s", got[0].slowest)
	})
}

// The token buckets hold three quarters of the batch, so the remaining calls take about 20 s.
func TestABatchThatWaitsUsesTheLimitAndASmallTeamNoticesNothing(t *testing.T) {
	eachSDK(t, func(t *testing.T, sdk string) {
		const each, measured = 1000, 200 // tokens per call; number of final calls that are measured
		limits := provider.Limits{Requests: 5000, Tokens: 800 * each}
		counted := float64(each)
		if sdk == "anthropic" { // its limit is on the prompts alone
			limits.Tokens, counted = 800*(each-100), each-100
		}
		a := newAccount(t, limits)
		g := newGateway(t, sdk, a.url, limits)
		got := g.start().run(
			traffic{team: "batch", nodes: []int{0}, count: 1000, prompt: each - 100, output: 100},
			traffic{team: "search", nodes: allNodes, count: 15, prompt: each - 100, output: 100, every: time.Second})
		g.served(a, got)
		g.expect(got[0].failed == 0, "batch: %v", got[0])
		g.expect(got[1].failed == 0, "small team: %v", got[1])
		g.figure(got[1].retried == 0, got[1].fewRetried(), "%d calls of the small team needed a retry", got[1].retried)
		g.figure(got[1].slowest <= time.Second, got[1].slowest <= 2*time.Second, "its slowest call took %v; at most 1s", got[1].slowest)

		a.mu.Lock()
		defer a.mu.Unlock()
		if last := len(a.arrivals) - 1; last >= measured {
			use := 100 * measured * counted / a.arrivals[last].Sub(a.arrivals[last-measured]).Minutes() / float64(limits.Tokens)
			// The upper bound detects an invalid measurement: if the machine was too slow to empty
			// the bucket earlier, the measured calls use stored tokens and far exceed the limit.
			g.figure(use >= 97, use >= 94 && use <= 110, "the last %d calls used %.1f %% of the limit; 97 to 110 %%", measured, use)
		}
	})
}
