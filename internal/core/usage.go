package core

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/calendar"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/credits"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/parcel"
	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/epoch"
)

// WallOrigin is the Unix time in milliseconds from which a core's wall clock counts, so
// that sequence numbers stay small: 2024-01-01 UTC.
const WallOrigin = 1_704_067_200_000

// Usage connects tenants and allowances to the world. Every field may be zero.
type Usage struct {
	Record tenants.Recorder
	// Stored, Save and SetAside are as in [allowance.Config]. Stored may be of another lineage.
	Stored   *allowance.Stored
	Save     func(allowance.Stored) error
	SetAside func() error
	// Inherited are results of [Core.Counts], of any processes and lineages, in any order.
	// Unless it is nil, the node does not count as one that has never run.
	Inherited [][]byte
}

func (c *Core) openUsage() {
	u := c.cfg.Usage
	c.tenants = tenants.New(c.node, c.shares, u.Record)
	c.allowances = allowance.New(allowance.Config{
		Self: c.cfg.Self, Root: c.node.Epoch.Root, Life: c.node.Ledger.Incarnation,
		Send:   func(peer string, sheet []byte) { c.parcels.Send(peer, parcel.Allowances, sheet) },
		Stored: u.Stored, Save: u.Save, SetAside: u.SetAside,
		First: c.cfg.Bootstrap && c.cfg.Stored == nil && u.Save != nil && u.Inherited == nil,
	})
	for _, counts := range u.Inherited {
		c.Inherit(counts)
	}
	c.cfg.Usage.Inherited = nil
	c.parcels.Handle(parcel.Allowances, func(now int64, from string, sheet []byte) {
		if !c.allowances.ReadSheet(now, from, sheet) {
			c.node.CountDrop("allowances-malformed")
		}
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
	c.allowances.Configure(limited, allowance.Roster{Names: roster, Auto: c.node.Epoch.Auto})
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

// CollectUsage records the requests so far, without waiting for a tick.
func (c *Core) CollectUsage(now int64) { c.tenants.Collect(now) }

// Tenants is [tenants.Tracker.Classes].
func (c *Core) Tenants() []tenants.Class { return c.tenants.Classes() }

// PeerTraffic is [share.Set.PeerTraffic].
func (c *Core) PeerTraffic(id ledger.NodeID, b *Budget, class int) (demand.Traffic, bool) {
	return c.shares.PeerTraffic(id, b, class)
}

// Allowances is [allowance.Book.Status].
func (c *Core) Allowances(now int64) []allowance.Status { return c.allowances.Status(now) }

// Counts is [allowance.Book.Counts]. After [Core.Retire] it has exactly what this node spent.
func (c *Core) Counts() []byte { return c.allowances.Counts() }

// Inherit is [allowance.Book.Inherit], for counts that arrive after the start.
func (c *Core) Inherit(counts []byte) {
	if !c.allowances.Inherit(counts) {
		c.node.CountDrop("counts-malformed")
	}
}

// CountsHandedOver is [allowance.Book.HandedOver]. Ask it after [Core.Leave], and with
// "nodes: auto" after the node was released.
func (c *Core) CountsHandedOver() bool { return c.allowances.HandedOver() }

// CountsMissing reports whether the node should not be ready, because it has yet to get its
// first part of the allowances. If a member is silent, that may last. A node that has a budget
// without an allowance then serves it. The same goes for a node that has spent its part of
// every budget's allowance, while too few members confirm the next one.
func (c *Core) CountsMissing(now int64) bool {
	unlimited := func(b *Budget) bool { return b.Allowance() == nil && b.Doc.Tenant == nil }
	if slices.ContainsFunc(c.Budgets(), unlimited) {
		return !c.allowances.Stocked() && !c.allowances.Unheard(now)
	}
	return !c.allowances.Stocked() || c.allPursesDry(now)
}

func (c *Core) allPursesDry(now int64) (dry bool) {
	all := c.allowances.Status(now)
	for _, b := range c.Budgets() {
		if b.Doc.Tenant != nil {
			continue
		}
		if dry = slices.ContainsFunc(all, func(s allowance.Status) bool {
			return s.Budget == b.Name && s.Waiting && !s.Spent && s.Here < b.LargestCost()
		}); !dry {
			break
		}
	}
	return dry
}

// CountsDisk is [allowance.Book.Disk].
func (c *Core) CountsDisk() allowance.Disk { return c.allowances.Disk() }

// CorrectCount is [allowance.Book.Correct].
func (c *Core) CorrectCount(now int64, budget string, per calendar.Period, used int64) (before int64, err error) {
	return c.allowances.Correct(now, budget, per, used)
}

// CorrectingCount is [allowance.Book.Correcting].
func (c *Core) CorrectingCount(budget string, per calendar.Period) bool {
	return c.allowances.Correcting(budget, per)
}
