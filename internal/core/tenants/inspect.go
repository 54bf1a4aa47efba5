package tenants

import (
	fairness "github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Class is this node's view of a class that is shared fairly between tenants. Rates are in units
// per second.
type Class struct {
	Budget, Name, Unit string
	Level              float64 // the fair share of a tenant of weight 1; 0 unless the class is overloaded
	Tenants            map[epoch.TenantID]Tenant
}

// Tenant is a tenant that is configured or has been active lately.
type Tenant struct {
	Name      string  // empty unless this node knows it
	Weight    float64 // as configured
	Limit     float64 // over all nodes; 0 for none
	LimitName string  // name of the budget that implements Limit
	Blocked   bool
	Refusal   fairness.Refusal // the tenant's last refusal at this node, if any
	Nodes     []NodeRates
	Credits   float64 // units
	Boost     float64 // the weight is multiplied by 1+Boost, because of credits or moves between nodes
}

// NodeRates holds a tenant's rates at one node.
type NodeRates struct {
	Node          string
	Used, Refused float64
	Counted       float64 // Used, scaled up if the tenant uses a larger fraction of another budget
}

// Classes returns a copy of the present figures.
func (t *Tracker) Classes() []Class {
	all := make([]Class, len(t.classes))
	for i, c := range t.classes {
		tenants := make(map[epoch.TenantID]Tenant, len(c.known))
		for id, x := range c.known {
			tenants[id] = Tenant{Name: x.name, Weight: x.weight, Nodes: t.nodeRates(x), Boost: x.boost, Credits: min(max(x.credit, 0), c.credits.maxCredit) * x.weight}
		}
		for _, named := range c.budget.Doc.TenantsOf(c.name).Fair.Named {
			id := epoch.IDOf(named.Name)
			x := tenants[id]
			x.Name, x.Weight = named.Name, c.weightOf(id)
			if l := c.limits[named.Name]; l != nil && l.Doc.Blocks() {
				x.Blocked = true
			} else if l != nil && l.Doc.Spec.Budget < c.budget.Doc.Spec.Budget {
				x.Limit, x.LimitName = units(l.Doc.Spec.Budget), l.Name
			}
			tenants[id] = x
		}
		for name, last := range c.fair.Refusals(c.readAt) {
			if x, ok := tenants[epoch.IDOf(name)]; ok {
				x.Refusal = last
				tenants[epoch.IDOf(name)] = x
			}
		}
		all[i] = Class{c.budget.Name, c.name, c.budget.Doc.Unit, c.shownLevel(), tenants}
	}
	return all
}

// Name returns the name of a tenant that has called this node lately, or "".
func (t *Tracker) Name(id epoch.TenantID) string {
	for _, c := range t.classes {
		if x := c.known[id]; x != nil && x.name != "" {
			return x.name
		}
	}
	return ""
}

// shownLevel returns the fair share of a tenant of weight 1, for display. It returns 0 if that
// share exceeds the entire budget, which happens when other budgets keep the tenants from using
// this one.
func (c *class) shownLevel() float64 {
	if c.level() > 1.01*units(c.budget.Doc.Spec.Budget) {
		return 0
	}
	return c.level()
}

func (t *Tracker) nodeRates(x *tenant) (nodeRates []NodeRates) {
	if x.requests > 0 {
		nodeRates = append(nodeRates, NodeRates{t.node.Name, x.used, x.refused, x.counted(x.used)})
	}
	for _, r := range x.reports {
		nodeRates = append(nodeRates, NodeRates{t.node.Dir.Name(r.from), r.used, r.refused, r.counted(r.used)})
	}
	return nodeRates
}
