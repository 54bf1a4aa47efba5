// Package tenants divides each fair class among its tenants by weight, across all nodes. The
// limiter of package enforce does that within one node; this package supplies the weights for it.
//
// Each node measures its tenants (class.go) and gossips the rates of the significant ones
// (part.go). A tenant's weight is then split over the nodes that it uses (weights.go). The split
// weights go to the local limiter. They are also summarized as a demand curve for all nodes, which
// divide the class by those curves (package share). Use is counted by dominant resource. A weight
// follows a tenant that moves between nodes (moving.go), and is raised while the tenant has
// received less than its fair share (balance.go). period.go finds the tenants that are behind in a
// bucket that holds a period. tuning.go has the constants and their reasons.
//
// All of this only shifts targets: a lost or wrong figure is unfair, but cannot cause a limit to be
// exceeded. The limit of a named tenant is a separate budget in the ledger, which this package only
// connects to the tenant's classes. Rows carry tenant ids, never names.
//
// When a tenant switches nodes, it and the tenants at both nodes can lose a few percent of their shares.
package tenants

import (
	"slices"

	fairness "github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Recorder is called with each tenant's usage at this node since the last tick.
type Recorder func(budget, class string, id epoch.TenantID, use fairness.Use)

// Tracker manages the fair classes of one node.
type Tracker struct {
	node         *local.Node
	shares       *share.Set
	record       Recorder // may be nil
	classes      []*class // in the epoch's order
	next         int      // the next class to gossip, in round-robin order
	part         []byte
	updatedEarly bool // a tenant's move has already triggered an update since the last tick
}

// New returns a tracker without classes.
func New(node *local.Node, shares *share.Set, record Recorder) *Tracker {
	return &Tracker{node: node, shares: shares, record: record}
}

// Replace switches to the budgets of a new epoch. Call it before frontends use the new limiters.
func (t *Tracker) Replace(now int64) {
	old := t.classes
	t.classes, t.part = nil, nil
	for _, b := range t.shares.Budgets() {
		for k, d := range b.Divisions {
			if d == nil {
				continue
			}
			c := newClass(b.Doc.Spec.Classes[k].Name, now)
			if i := slices.IndexFunc(old, func(o *class) bool { return o.budget.Name == b.Name && o.name == c.name }); i >= 0 {
				c = old[i]
			}
			c.self = t.node.ID
			c.bind(b, k, t.shares.Budgets())
			t.classes = append(t.classes, c)
			t.apply(c)
		}
	}
}

// Collect reads the limiters' counts.
func (t *Tracker) Collect(now int64) {
	for _, c := range t.classes {
		c.collect(now, t.record)
	}
}

// Tick measures the tenants, prepares the row's extension field, and updates the weights and demand
// curves.
func (t *Tracker) Tick(now int64) {
	t.Collect(now)
	for _, c := range t.classes {
		if c.unused = c.isUnused(); c.unused {
			c.updateBalances(now, t.node.Tick) // only records the time
			continue
		}
		c.expire(now)
		c.updateBalances(now, t.node.Tick)
		c.updateCrowding(t.node.Epoch.Roster)
	}
	t.updatedEarly = false
	t.update(now)
}

func (t *Tracker) update(now int64) {
	t.writePart(now)
	for _, c := range t.classes {
		if !c.unused {
			t.apply(c)
		}
	}
}

// apply puts a class's weights and curves in force.
func (t *Tracker) apply(c *class) {
	if c.setRules() != nil {
		t.node.CountDrop("tenant-rules")
	}
	for i, m := range t.node.Epoch.Roster {
		c.budget.SetCurve(c.index, i, c.curves[m.ID].curve)
	}
}
