package core

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/credits"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/epoch"
)

// WallOrigin is the Unix time in milliseconds from which a core's wall clock counts, so
// that sequence numbers stay small: 2024-01-01 UTC.
const WallOrigin = 1_704_067_200_000

// Usage connects tenants and allowances to the world. Every field may be zero.
type Usage struct {
	Record tenants.Recorder
	// Stored and Save are as in [allowance.Config].
	Stored *allowance.Stored
	Save   func(allowance.Stored) error
}

func (c *Core) openUsage() {
	u := c.cfg.Usage
	c.tenants = tenants.New(c.node, c.shares, u.Record)
	c.allowances = allowance.New(allowance.Config{
		Self: c.cfg.Self, Stored: u.Stored, Save: u.Save, First: c.cfg.Bootstrap && c.cfg.Stored == nil && u.Save != nil,
	})
	c.credits = credits.New(c.node, c.shares)
	c.node.Attach(ledger.TagCredits, c.credits.AppendPart)
	c.node.Attach(ledger.TagTenants, c.tenants.AppendPart)
	c.node.Attach(ledger.TagTraffic, c.shares.AppendTraffic)
	c.node.Attach(ledger.TagWindows, c.allowances.AppendPart)
}

// replaceBudgets puts drafted budgets in force, with their credits, tenants and allowances.
func (c *Core) replaceBudgets(now int64, budgets []*Budget) {
	c.tenants.Collect(now) // a class may be about to go
	c.credits.Replace(now, budgets)
	c.shares.Replace(now, budgets)
	c.tenants.Replace(now)
	var limited []allowance.Budget
	for _, b := range budgets {
		if b.Allowance() != nil {
			most := float64(b.Doc.Spec.Budget) / float64(allocator.Unit) * (allowance.Lookahead + b.Pace().Burst).Seconds()
			limited = append(limited, allowance.Budget{
				Name: b.Name, Allowances: b.Doc.Allowances, Enforced: b.Allowance(), Cost: b.LargestCost(), Most: int64(min(most, epoch.MaxAllowance)),
			})
		}
	}
	roster := make([]string, len(c.node.Epoch.Roster))
	for i, m := range c.node.Epoch.Roster {
		roster[i] = c.NodeName(m.ID)
	}
	c.allowances.Configure(limited, roster)
}

func (c *Core) tickUsage(now int64, wallMillis uint64) {
	c.tenants.Tick(now)
	c.credits.Tick(now)
	if c.leaving {
		c.allowances.Leave()
	}
	if c.allowances.Step(now, time.UnixMilli(WallOrigin+int64(wallMillis)), c.Active() == c.node.Epoch.ID) {
		c.node.Urgent = true
	}
}

func (c *Core) mergeUsage(now int64, row *ledger.Row) {
	c.tenants.Merged(now, row)
	c.credits.Merged(now, row)
	if part := row.Tagged.Part(ledger.TagWindows); part != nil &&
		!c.allowances.Read(now, c.NodeName(row.Node), row.Inc, c.node.Ledger.Live(now, row.Node), part) {
		c.node.CountDrop("allowances-malformed")
	}
}

// CloseUsage records the last requests and saves the allowances exactly. Call it when no
// request can come any more.
func (c *Core) CloseUsage(now int64) {
	c.tenants.Collect(now)
	c.allowances.Close()
}

// Tenants is [tenants.Tracker.Classes].
func (c *Core) Tenants() []tenants.Class { return c.tenants.Classes() }

// PeerTraffic is [share.Set.PeerTraffic].
func (c *Core) PeerTraffic(id ledger.NodeID, b *Budget, class int) (demand.Traffic, bool) {
	return c.shares.PeerTraffic(id, b, class)
}

// Allowances is [allowance.Book.Status].
func (c *Core) Allowances(now int64) []allowance.Status { return c.allowances.Status(now) }
