package node

import (
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/overload"
)

func (n *Node) newOverload() *overload.Budgets {
	brief := func() api.Status { return n.cachedStatus("") }
	members := func() (names []string) {
		for _, m := range brief().Members {
			if m.Listed {
				names = append(names, m.Name)
			}
		}
		return names
	}
	return overload.NewBudgets(overload.BudgetsDeps{
		Cluster: overload.Cluster{Name: n.cfg.Node.Name, RPC: &n.rpc, Members: members, Peers: n.keyAdmin.peers},
		Status:  brief,
		InForce: func() (gate.Budgets, func(string) float64) {
			f := n.inForce.Load()
			return f.budgets, func(name string) float64 { return status.Units(f.limits[name]) }
		},
	})
}
