package core_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// After an upgrade, a stored budget may have no takeover, and is then usable before the others.
func TestANodeIsNotReadyWhileItsPeersAreAboutToReturnOneOfItsBudgets(t *testing.T) {
	c := simtest.Started(t, 3, simtest.WithBudget("handed", simtest.WithTakeover(0)))
	h := c.Hosts[2]
	ready := func() bool { return h.Core.Obstacle(h.Reading()) == core.NoObstacle }
	c.Leave(h)
	c.Run(time.Second)
	h.Start(false)
	c.Within(3*simtest.Term, "the node is ready", ready)
	for _, b := range h.Core.Budgets() {
		if h.Ledger.Ceiling(h.Reading(), b.Index) == 0 {
			t.Errorf("the node is ready without a base in %s", b.Name)
		}
	}
}
