package sharedbucket_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Calls that fit into the period's limit wait only for tokens, and never for each other's capacity. They arrive almost
// together, so the donors hear of their claims in different orders.
func TestLargeCallsAtSeveralNodesAreAllServed(t *testing.T) {
	type call struct {
		node       *node
		tokens, at int64
	}
	for seed := range tier.Pick[uint64](40, 200, 1000) {
		w := newCluster(t, seed, 2+int(seed%5))
		w.deliver = func(*node, *node, sharedbucket.Message) []int64 { return []int64{step * (1 + w.rand.Int64N(4))} }
		rate := int64(len(w.nodes)) * base / unit
		limit, total := rate*int64(period/time.Second), int64(0)
		var calls []call
		for range 2 + w.rand.IntN(4) {
			c := call{w.nodes[w.rand.IntN(len(w.nodes))], limit * (20 + w.rand.Int64N(75)) / 100, w.now + step*w.rand.Int64N(6)}
			calls, total = append(calls, c), total+c.tokens
		}
		// The bucket starts full. Tokens that are earned or stored where no capacity is left for them are lost.
		allowed := 2 * time.Duration(total/rate) * time.Second
		w.run(allowed, func() {
			calls = slices.DeleteFunc(calls, func(c call) bool { return w.now >= c.at && w.call(c.node, c.tokens) != nil })
		})
		if len(calls) > 0 {
			t.Errorf("seed %d: %d calls still wait after %v", seed, len(calls), allowed)
		}
	}
}
