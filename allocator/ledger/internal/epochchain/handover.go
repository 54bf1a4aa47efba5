package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// This file decides in which epochs a handover is valid (rule "handover-stays"). A node that has handed over
// uses its base again only when a majority has voted its next incarnation alive, and those voters no longer
// vote it left. That excludes a majority for left as long as majorities are counted among the same members
// and weights, and takeover was never off, because without it the node needs no votes.

// HasSameVotes reports whether the active epoch and all that were adopted since have the same majorities,
// and some budget has takeover in all of them.
func (c *Chain) HasSameVotes() bool { return slices.ContainsFunc(c.cur.Budgets, c.keepsTakeover) }

// AllBudgetsKeepTakeover is like HasSameVotes, for every budget of those epochs.
func (c *Chain) AllBudgetsKeepTakeover() bool {
	dropsBudget := c.steady != nil && len(c.steady.Dropped) > 0
	lacksTakeover := func(b model.Budget) bool { return !c.keepsTakeover(b) }
	return c.HasSameVotes() && !dropsBudget && !slices.ContainsFunc(c.cur.Budgets, lacksTakeover)
}

func (c *Chain) keepsTakeover(b model.Budget) bool {
	if s := c.steady; s != nil {
		return b.Takeover && (!slices.Contains(s.Retuned, b.Name) || s.LeastOf(b.Name) != nil)
	}
	return b.Takeover && c.IsActive()
}

// KeepsHandoverOf reports whether node k's handover stays valid in the epoch that was just adopted. It also
// does while that epoch removes k, because only the active epoch then gives k a base to take over.
func (c *Chain) KeepsHandoverOf(k int) bool {
	//mutant:handover-stays set true
	return c.HasSameVotes() || c.cur.Parent == c.active && slices.Contains(c.cur.Removed, k)
}

// AcceptsHandoversUnder reports whether a handover, or a vote on one, counts if it was published under
// the epoch e. A canary and its peers have different epochs for an entire trial.
func (c *Chain) AcceptsHandoversUnder(e *model.Epoch) bool {
	if e.ID == c.cur.ID {
		return true
	}
	sameBudget := func(a, b model.Budget) bool { return a.Name == b.Name && a.Takeover == b.Takeover }
	activeOrItsChild := e.ID == c.active || e.Parent == c.active
	return activeOrItsChild && e.SameMembers(c.cur) &&
		slices.EqualFunc(e.Budgets, c.cur.Budgets, sameBudget) && c.HasSameVotes()
}
