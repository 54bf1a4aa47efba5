//go:build sdks

package sdks

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/sim/provider"
)

func TestARefusedBatchUsesWhatSmallCallsWithAnExplicitCostLeave(t *testing.T) {
	const limit, large, small = 600_000, 2000, 100
	a := newAccount(t, provider.Limits{Requests: 100_000, Tokens: 10 * limit})
	a.Key, a.PerToken = "", 6*time.Millisecond
	g := startPlainNodes(t, 3, a.url, fmt.Sprintf("{budget: tokens, measure: llm-tokens, cost: %d}", large),
		fmt.Sprintf("budgets: [{name: tokens, limit: %d tokens/min, tenants: {fair: true}}]\n", limit))
	var used, smallRefused atomic.Int64
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	repeat := func(node int, team string, tokens int) {
		call := fmt.Sprintf(`{"model":"lark","max_tokens":80,"messages":[{"role":"user","content":%q}]}`, strings.Repeat(provider.Word, tokens-80))
		for t.Context().Err() == nil {
			if do(http.MethodPost, g.listeners[node]+"/v1/chat/completions", g.keys[team], call).status == http.StatusOK {
				used.Add(int64(tokens))
			} else if tokens == small {
				smallRefused.Add(1)
			}
			clock.Sleep(t.Context(), 500*time.Millisecond)
		}
	}
	for range 16 {
		callers.Go(func() { repeat(0, "a", large) })
	}
	callers.Go(func() { repeat(1, "b", small) })
	callers.Go(func() { repeat(2, "c", small) })
	time.Sleep(15 * time.Second) // the buckets start empty
	used.Store(0)
	smallRefused.Store(0)
	time.Sleep(time.Minute)
	percent := 100 * float64(used.Load()) / limit
	g.expect(smallRefused.Load() == 0, "%d small calls were refused", smallRefused.Load())
	g.figure(percent >= 95, percent >= 90 && percent <= 108, "%.1f %% of the limit was used; 95 to 108 %%", percent)
}
