package gate_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestRequestsThatWaitForOneKeyTakeTurnsAcrossNodes(t *testing.T) {
	limit := keylimittest.Limit(600, policy.Source{From: policy.Client})
	limit.Burst = 1
	withHoldCluster(t, gate.Config{Wait: 12 * time.Second}, limit, func(c *holdCluster) {
		var served [3]atomic.Int64
		var workers sync.WaitGroup
		end := time.Now().Add(9 * time.Second)
		for i := range 9 {
			workers.Go(func() {
				for c.outcome(i, "") == "200" && time.Now().Before(end) {
					served[i%3].Add(1)
				}
			})
		}
		workers.Wait()
		for node := range served {
			if got := served[node].Load(); got < 25 {
				c.t.Errorf("node %d served %d of 90 requests", node, got)
			}
		}
	})
}
