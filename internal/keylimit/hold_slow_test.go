//go:build slow

package keylimit_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// The holds outlast the test, so expiry cannot hide a leak.
func TestNoSlotLeaksWhenCallersHangUp(t *testing.T) {
	onThree(t, fourAtOnce(), func(c threeNodes) {
		var wg sync.WaitGroup
		for worker := range uint64(10) {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(1, worker))
				for range 10_000 {
					ctx, cancel := context.WithTimeout(c.Context(), time.Duration(rng.IntN(8))*300*time.Microsecond)
					l := c.at(rng.IntN(3))
					switch charges := chargesOf(l, "alice", 1, time.Hour); {
					case !l.Decide(ctx, charges):
					case rng.IntN(4) == 0:
						l.Refund(charges)
					default:
						c.at(rng.IntN(3)).Settle(ctx, keylimit.HoldOf(charges), 0)
					}
					cancel()
				}
			})
		}
		wg.Wait()
		time.Sleep(10 * time.Millisecond)
		c.parallel(30, 4, time.Hour) // a shorter hold could not reuse their records
		var gaveUp int64
		for _, m := range c.members {
			gaveUp += m.Stats().TimedOut
			if m.Stats().Shards > 4 {
				c.Errorf("four slots take %d shards", m.Stats().Shards)
			}
		}
		if gaveUp < 10_000 {
			c.Errorf("only %d callers hung up", gaveUp)
		}
	})
}

func TestAMillionAbandonedHoldsEvictNoSpentKey(t *testing.T) {
	n := keylimittest.New(t, true, policy.Limit{Default: keylimittest.PerMinute(10), Concurrent: 4})
	l := n.Limits()
	passes := func(key string, cost int64) bool { return l.Decide(t.Context(), chargesOf(l, key, cost, 0)) }
	passes("spent", 10)
	for range 4 {
		passes("busy", 1)
	}
	keys := 1_000_000
	if !tier.Full() {
		keys /= 10 // still three times what the table holds
	}
	for i := range keys {
		passes(strconv.Itoa(i), 1)
	}
	l.With(func(core *replication.Core, _ int64) {
		if s := core.Stats(); s.Shards > 1<<16 || s.Bytes > 8<<20 || s.Evicted == 0 {
			t.Errorf("%+v", s)
		}
	})
	if passes("spent", 1) || passes("busy", 1) || !passes("new", 1) {
		t.Error("a spent or busy key passes, or a new key does not")
	}
}
