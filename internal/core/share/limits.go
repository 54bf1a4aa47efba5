package share

import (
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/model/epoch"
)

// LargestCost returns the cost that the budget's buckets are sized for.
func (b *Budget) LargestCost() int64 { return b.shape.LargestCost }

// Allowance returns the enforcer of the budget's daily and monthly totals, or nil if it has none.
func (b *Budget) Allowance() *bucket.Allowance { return b.shape.Allowance }

// shapeLimits sets up a newly built budget's state for allowances (daily or monthly totals) and for
// tenants that are tracked across all nodes.
func (b *Budget) shapeLimits(old *Budget) {
	b.Divisions = newDivisions(b.shape.Fair, len(b.Total))
	if b.Doc.Tenant != nil {
		b.shape.Cores = 1
		b.shape.Clients = -1
		b.shape.CoarseClock = false
	}
	if len(b.Doc.Allowances) > 0 {
		b.shape.Allowance = &bucket.Allowance{}
		if old != nil && old.shape.Allowance != nil {
			b.shape.Allowance = old.shape.Allowance
		}
	}
}

// triesFirstLimit reports whether this node is the canary for a limit on a tenant that had none. A
// new budget has no capacity until its epoch is active, which would block the tenant for the entire
// trial. No other node limits the tenant meanwhile, so the canary allows it the full limit.
func (bl *Builder) triesFirstLimit(rec *epoch.Record, b, old *Budget) bool {
	if rec.Canary != bl.node.Name || b.Doc.Tenant == nil {
		return false
	}
	if old != nil {
		return old.firstTried
	}
	return bl.node.Epoch.ID == rec.Epoch.Parent
}
