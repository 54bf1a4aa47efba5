package core

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/allowance"
)

// Obstacle is why a node should get no traffic.
type Obstacle uint8

// The obstacles. If several hold, the first one is reported.
const (
	NoObstacle    Obstacle = iota
	Leaving                // it is stopping
	Yielded                // to another process of its name
	Superseded             // by a later life
	Aside                  // its lineage has no majority, and another one serves
	Fenced                 // it has lost its lease
	Outside                // the roster does not list it, or the change that does is pending
	StateOutdated          // its state file was an old copy
	Quarantined            // its former life's loans may still run
	Unproved               // too few witnesses know of its start
	Returning              // with takeover: no majority has voted for it since its start
	ChangePending          // it has its base only once the adopted epoch is active
	NothingLeft            // neither it nor the nodes that it hears have any capacity
	CountsUnsaved          // it cannot save what it spends of the allowances, nor go on without
	CountsMissing          // it has yet to get its first part of the allowances
)

// Obstacle decides whether the node should get traffic. It goes by the capacity that the node
// has and only then looks for the cause, so a cause that nobody foresaw cannot pass for ready.
//
// A node that is without its base and could only borrow is not ready either. That halts a
// rolling restart before it has taken the bases of the lenders too.
func (c *Core) Obstacle(now int64) Obstacle {
	switch o := c.rateObstacle(now); {
	case o != NoObstacle:
		return o
	case c.accounts.allowances.Disk() == allowance.Blocking:
		return CountsUnsaved
	case c.accounts.missing(now):
		return CountsMissing
	}
	return NoObstacle
}

func (c *Core) rateObstacle(now int64) Obstacle {
	led, e := c.node.Ledger, c.node.Epoch
	standing, tenure := led.Standing(), led.Tenure(now)
	pending := led.Active() != e.ID
	switch {
	case c.leaving:
		return Leaving
	case c.HasCapacity(now):
		return NoObstacle
	case c.Duplicate().Yielded:
		return Yielded
	case standing.Superseded:
		return Superseded
	case c.node.Aside:
		return Aside
	case now >= c.node.Until || e.Auto && c.members.Status(now).Fenced:
		return Fenced
	case c.node.Pos < 0 || pending && e.Auto && !slices.Contains(e.ParentRoster, c.node.ID):
		return Outside
	case led.MemoryOld():
		return StateOutdated
	case standing.Quarantine:
		return Quarantined
	case !standing.Proved:
		return Unproved
	case tenure.Returning && !tenure.Held:
		return Returning
	case pending && !c.keptBase():
		return ChangePending
	case c.canBorrow() || !c.hasLimits():
		return NoObstacle // the configuration or takeover leaves it no base of its own
	}
	return NothingLeft
}

// HasCapacity reports whether the node may use a part of some budget. One is enough, because
// a budget that a pending change adds has no capacity at any node.
func (c *Core) HasCapacity(now int64) bool {
	return now < c.node.ScheduleEnd() && slices.ContainsFunc(c.Budgets(), func(b *Budget) bool {
		return b.Doc.Tenant == nil && c.node.Ledger.Ceiling(now, b.Index) > 0
	})
}

// keptBase reports whether the node has a base from before the pending change, or gets none from it.
func (c *Core) keptBase() bool {
	return c.node.Ledger.HasBase() ||
		!slices.ContainsFunc(c.node.Epoch.Budgets, func(b ledger.BudgetBase) bool { return b.Base[c.node.Pos] > 0 })
}

func (c *Core) canBorrow() bool {
	return !c.Frozen() && slices.ContainsFunc(c.Budgets(), func(b *Budget) bool {
		return slices.ContainsFunc(b.View.Ceilings, func(r allocator.Rate) bool { return r > 0 }) // empty until the budget's first turn
	})
}

// hasLimits is false if the operator wants nothing admitted, or there are no budgets.
func (c *Core) hasLimits() bool {
	return slices.ContainsFunc(c.Budgets(), func(b *Budget) bool { return b.Doc.Spec.Budget > 0 })
}
