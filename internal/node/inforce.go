package node

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/epoch"
)

// noted is the epoch that was logged last.
type noted struct {
	id     ledger.EpochID
	active bool
}

// inForce is an immutable copy of the limiters (for the doors) and planes (for the
// watchdog). The loop replaces it when the core or its budgets change.
type inForce struct {
	budgets gate.Budgets
	planes  []*share.Plane
	limits  map[string]allocator.Rate // by budget
	auto    *epoch.Auto               // nil with a listed roster, and while the node is provisional
}

// putInForce publishes the core's budgets to other goroutines. Loop only, or before it
// runs.
func (n *Node) putInForce() {
	f := &inForce{budgets: n.gateBudgets(), limits: map[string]allocator.Rate{}}
	for _, b := range n.core.Budgets() {
		f.planes = append(f.planes, b.Plane)
		f.limits[b.Name] = b.Doc.Spec.Budget
	}
	if n.joiner == nil {
		f.auto = n.core.Document().Auto
	}
	n.force.Store(f)
	n.accounts.follow(n.core.Budgets())
}

// installed switches the doors to new limiters, because the old ones admit nothing now.
// Loop only.
func (n *Node) installed([]*core.Budget) {
	n.putInForce()
	if !n.reloading {
		n.renewGates()
	}
	n.noteEpoch()
}

// noteEpoch logs, once each, that another epoch was adopted and that it is in
// force here. Loop only.
func (n *Node) noteEpoch() {
	if n.joiner != nil {
		return
	}
	id, active := n.core.Epoch().ID, n.core.Active() == n.core.Epoch().ID
	if n.noted.id == (ledger.EpochID{}) { // already logged at startup
		n.noted = noted{id, active}
	}
	if id != n.noted.id {
		n.log.Info("epoch adopted: lower bases apply now, higher ones when all nodes have acknowledged it", "epoch", id.String(), "before", n.noted.id.String())
		n.logRoster()
		n.noted = noted{id: id}
		n.knownFor(n.clock.Now(), id)
	}
	if active && !n.noted.active {
		n.log.Info("epoch in force here", "epoch", id.String())
	}
	n.noted.active = n.noted.active || active
}
