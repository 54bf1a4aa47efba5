//go:build !race

// Under the race detector, a sync.Pool drops items at random.

package keylimit_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// connectedPair returns one of two running counters, whose network allocates nothing and counts its packets.
func connectedPair(t *testing.T, packets *atomic.Int64) *keylimit.Counter {
	names, counters, began := []string{"a", "b"}, make([]*keylimit.Counter, 2), time.Now()
	for i, name := range names {
		counters[i] = keylimit.NewCounter(keylimit.Config{
			Name: name, Members: names, Tuning: replication.Tuning{MaxShards: 1 << 16, Wait: 10 * time.Millisecond},
			Now: func() int64 { return int64(time.Hour + time.Since(began)) },
			Send: func(_ string, packet []byte) {
				packets.Add(1)
				counters[1-i].Receive(name, packet)
			},
		})
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, c := range counters {
		running.Go(func() { c.Run(ctx) })
	}
	t.Cleanup(func() { stop(); running.Wait() })
	time.Sleep(5 * time.Second) // until both serve
	return counters[0]
}

func TestTheCostOfADecisionByAKeysOwner(t *testing.T) {
	const calls = 200
	for name, tt := range map[string]struct {
		limit       policy.Limit
		allocations float64
	}{
		"a command":       {policy.Limit{Name: "api", Default: keylimittest.PerMinute(500)}, 1}, // the charge's direct state
		"a token request": {keylimittest.Limit(500), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var packets atomic.Int64
			l := keylimit.NewLimits([]policy.Limit{tt.limit}, keylimit.Environment{Counter: connectedPair(t, &packets), Wall: time.Now})
			charges, ctx, remote := make([]keylimit.Charge, 0, 1), t.Context(), 0
			for _, text := range "abcdefgh" {
				key, before := l.Entries[0].Hash([]byte{byte(text)}), packets.Load()
				allocations := testing.AllocsPerRun(calls-1, func() {
					if charges, _ = l.Entries[0].AppendCharges(charges[:0], key, "", 1); !l.Decide(ctx, charges) {
						t.Fatalf("%s: got %+v", name, charges[0].Verdict)
					}
				})
				sent := packets.Load() - before // two for each call, and at most one periodic packet of each node
				if allocations > tt.allocations || sent > 2*calls+2 || charges[0].Remaining != 500-calls {
					t.Errorf("%s: %d calls left %d units and took %d packets, and %v allocations each", name, calls, charges[0].Remaining, sent, allocations)
				}
				remote += int(sent / (2 * calls))
			}
			if remote == 0 {
				t.Errorf("%s: the other node owns none of the keys", name)
			}
		})
	}
}
