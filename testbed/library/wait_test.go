//go:build slow

package library

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak"
)

func TestWaitServesAllWorkThatFitsTheWholeBudget(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit           string
		calls, replicas int
		cost            int64
	}{
		"more than one replica's rate serves in time": {limit: "10/s", calls: 100, replicas: 1, cost: 1},
		"costs above one replica's bucket":            {limit: "100/s", calls: 12, replicas: 3, cost: 50},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var nodes []*subak.Node
			seed := "127.0.0.1:1"
			for _, name := range []string{"a", "b", "c"} {
				cfg := trio(seed)
				cfg.Budgets[0].Limit = c.limit
				nodes = append(nodes, open(t, cfg, name))
				seed = nodes[0].GossipAddr()
			}
			for _, n := range nodes {
				if err := n.WaitReady(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			var callers sync.WaitGroup
			for i := range c.calls {
				class := classOf(t, nodes[i%c.replicas], "confirmed")
				callers.Go(func() {
					if err := class.WaitN(ctx, c.cost); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
		})
	}
}
