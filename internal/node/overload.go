package node

import (
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/changes"
	"github.com/subak-io/subak/internal/node/overload"
	"github.com/subak-io/subak/internal/node/refusals"
)

func (n *Node) briefStatus() api.Status { return n.cachedStatus("") }

func (n *Node) newOverload() *overload.Budgets {
	members := func() (names []string) {
		for _, m := range n.briefStatus().Members {
			if m.Listed {
				names = append(names, m.Name)
			}
		}
		return names
	}
	return overload.NewBudgets(overload.BudgetsDeps{
		Cluster: overload.Cluster{Name: n.cfg.Node.Name, RPC: &n.rpc, Members: members, Peers: n.keyAdmin.peers},
		Status:  n.briefStatus,
		InForce: func() (gate.Budgets, func(string) float64) {
			f := n.inForce.Load()
			return f.budgets, func(name string) float64 { return status.Units(f.limits[name]) }
		},
	})
}

func (n *Node) newRefusals() *refusals.Collector {
	return refusals.New(refusals.Deps{
		Name: n.cfg.Node.Name, RPC: &n.rpc, Peers: n.keyAdmin.peers,
		Frontends: n.frontends, Keys: n.keyAdmin.Manager, Embedded: n.opts.Program != "",
		Now: n.clock.Now, Health: n.health, Status: n.briefStatus,
		InForce: func() (gate.Budgets, *epoch.Document) {
			f := n.inForce.Load()
			return f.budgets, f.doc
		},
		History: func() []api.PastChange {
			history, _ := loop.Query(n.calls, func(t loop.Turn) ([]api.PastChange, error) { return changes.History(t), nil })
			return history // nil while the main loop is stalled
		},
	})
}

// health is for a peer's overview. It avoids the status, whose cost grows with nodes times budgets.
func (n *Node) health() overview.Health {
	s, err := loop.Query(n.calls, func(t loop.Turn) (*api.Status, error) { return n.owned.board.Health(n.facts(t)), nil })
	if err != nil {
		return overview.NotReady(fault.New("its decision loop does not answer").WithFix(status.StarvedFix))
	}
	return overview.HealthOf(s)
}
