package core

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/allowance"
)

// Obstacle is a reason why a node is not ready for traffic.
type Obstacle uint8

// The obstacles. If several apply, the first one in this list is reported.
const (
	NoObstacle    Obstacle = iota
	Leaving                // the node is shutting down
	Yielded                // the node has given way to another process with its name
	Superseded             // a later incarnation of the node exists
	Aside                  // the node's lineage has no majority, and another lineage is serving
	Fenced                 // the node's membership lease has expired
	Outside                // the node is not in the roster, or the change that adds it is pending
	StateOutdated          // the node's state file was an outdated copy
	Quarantined            // the node waits for the loans of its previous incarnation to expire
	Unproved               // too few peers have confirmed the node's start
	Returning              // with takeover: since the node started, no majority has voted that it may use its base
	ChangePending          // the node gets its base share only when the pending config change takes effect
	NothingLeft            // neither the node nor any reachable peer has capacity
	CountsUnsaved          // the node cannot save how much of the allowances it has spent, and may not spend more without saving
	CountsMissing          // the node has not yet obtained its first units of the allowances
)

// Obstacle returns why the node should get no traffic, or NoObstacle. It first checks whether the
// node has capacity, and only then looks for a cause, so that an unforeseen cause cannot make the
// node appear ready.
//
// A node that may not use its base share yet is not ready, even if it could borrow. A rolling
// restart therefore pauses at this node, instead of also restarting the nodes that would lend to
// it.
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
	pending, awaitsVotes := led.Active() != e.ID, tenure.Returning && !tenure.Held
	switch {
	case c.leaving:
		return Leaving
	case c.HasCapacity(now) && awaitsVotes && c.members.Majority(now): // only a budget without takeover is usable so far
		return Returning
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
	case c.node.Pos < 0:
		return Outside
	case pending && e.Auto && !slices.Contains(e.ParentRoster, c.node.ID): // the change that adds this node is pending
		return Outside
	case led.MemoryOld():
		return StateOutdated
	case standing.Quarantine:
		return Quarantined
	case !standing.Proved:
		return Unproved
	case awaitsVotes:
		return Returning
	case pending && !c.keptBase():
		return ChangePending
	case c.canBorrow() || !c.hasLimits():
		return NoObstacle // having no base is intended here: none is configured, or peers have taken it over
	}
	return NothingLeft
}

// HasCapacity reports whether the node has capacity in at least one budget. It does not require all
// budgets, because a budget that a pending config change adds may have no capacity at any node yet.
func (c *Core) HasCapacity(now int64) bool {
	return now < c.node.ScheduleEnd() && slices.ContainsFunc(c.Budgets(), func(b *Budget) bool {
		return b.Doc.Tenant == nil && c.node.Ledger.Ceiling(now, b.Index) > 0
	})
}

// keptBase reports whether the node still has a base share from before the pending config change.
// It is also true if the change gives the node no base share, since there is then nothing to wait
// for.
func (c *Core) keptBase() bool {
	return c.node.Ledger.HasBase() ||
		!slices.ContainsFunc(c.node.Epoch.Budgets, func(b ledger.BudgetBase) bool { return b.Base[c.node.Pos] > 0 })
}

func (c *Core) canBorrow() bool {
	return !c.Frozen() && slices.ContainsFunc(c.Budgets(), func(b *Budget) bool {
		return slices.ContainsFunc(b.View.Ceilings, func(r allocator.Rate) bool { return r > 0 }) // empty until the budget's first allocation
	})
}

// hasLimits reports whether any budget has a limit above zero.
func (c *Core) hasLimits() bool {
	return slices.ContainsFunc(c.Budgets(), func(b *Budget) bool { return b.Doc.Spec.Budget > 0 })
}
