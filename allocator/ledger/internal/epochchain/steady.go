package epochchain

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// An unreachable member keeps a change pending for as long as it is away. This file records what a
// node can promise meanwhile, so that the other members can keep serving without an activation.
//
// A node is steady if every epoch that it has adopted since its last activation is a child of the
// active epoch, has the same members and weights, and declares no node dead (rule "steady"). A steady
// node has thus acknowledged no forced removal and no other roster. Whichever of those epochs is
// activated elsewhere, quorums are still counted in one roster, so any two of them share a node.

// Steady summarizes the epochs that a steady node has adopted since its last activation. It is
// immutable, and is stored as JSON.
type Steady struct {
	// Added lists, in the adopted epoch's order, the budgets that the active epoch lacks and in which
	// no base has risen since this node first saw them (rule "added-only-falls").
	Added []string `json:"added,omitempty"`
	// Dropped lists the budgets that the adopted epoch lacks, but the active or a pending epoch has.
	Dropped []string `json:"dropped,omitempty"`
	// Retuned lists the budgets whose takeover may differ between those epochs, in its setting or in
	// the bases to which it applies (rule "resume-with-votes").
	Retuned []string `json:"retuned,omitempty"`
	// Resized lists those of the retuned budgets that differ only in their bases.
	Resized []string `json:"resized,omitempty"`
	// Least bounds the portions in the retuned budgets that have takeover in all those epochs (rule
	// "least-portions").
	Least []model.Least `json:"least,omitempty"`
}

// LeastOf returns the entry of Least for a budget, or nil.
func (s *Steady) LeastOf(budget string) *model.Least {
	if i := slices.IndexFunc(s.Least, func(l model.Least) bool { return l.Budget == budget }); i >= 0 {
		return &s.Least[i]
	}
	return nil
}

// Steady returns the summary of the pending epochs, or nil if the adopted epoch is active or this
// node is not steady.
func (c *Chain) Steady() *Steady { return c.steady }

// SteadyAfter returns what Steady would return if e were adopted next.
func (c *Chain) SteadyAfter(e *model.Epoch) *Steady {
	before := c.steady
	// While the active epoch is a roster change that may still be replaced, a forced removal would
	// be counted in the previous roster (rule "former-roster").
	if c.cur != nil && c.IsActive() && c.position >= 0 && !c.replaceable {
		before = &Steady{}
	}
	//mutant:steady set false at 2
	//mutant:steady/parent set false at 3
	if before == nil || len(e.Forced) > 0 || e.Parent != c.active || !e.SameMembers(c.cur) {
		return nil
	}
	return before.next(c.cur, e)
}

// next returns the summary that results if epoch to replaces epoch from, whose summary is s.
func (s *Steady) next(from, to *model.Epoch) *Steady {
	added := setOf(s.Added)
	dropped := setOf(s.Dropped)
	retuned := setOf(s.Retuned)
	former := make(map[string]*model.Budget, len(from.Budgets))
	for i := range from.Budgets {
		former[from.Budgets[i].Name] = &from.Budgets[i]
		dropped[from.Budgets[i].Name] = true
	}
	next := &Steady{}
	for i := range to.Budgets {
		b := &to.Budgets[i]
		old := former[b.Name]
		//mutant:added-only-falls/dropped set true at 2
		isNew := old == nil && !dropped[b.Name]
		//mutant:added-only-falls set true at 3
		staysNew := old != nil && added[b.Name] && b.Within(old)
		if isNew || staysNew {
			next.Added = append(next.Added, b.Name)
		}
		//mutant:resume-with-votes/retuned set false
		if retuned[b.Name] || !b.SameTakeover(old) {
			next.Retuned = append(next.Retuned, b.Name)
			if b.SameTakeoverSetting(old) && (!retuned[b.Name] || slices.Contains(s.Resized, b.Name)) {
				next.Resized = append(next.Resized, b.Name)
			}
			least := s.LeastOf(b.Name)
			if !retuned[b.Name] && old != nil && old.Takeover {
				least = model.LeastOf(old)
			}
			if least != nil && b.Takeover {
				next.Least = append(next.Least, least.With(model.LeastOf(b)))
			}
		}
		delete(dropped, b.Name)
	}
	for name := range dropped {
		next.Dropped = append(next.Dropped, name)
	}
	slices.Sort(next.Dropped)
	return next
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// AddedIn returns the positions of the added budgets in e, the epoch that s describes.
func (s *Steady) AddedIn(e *model.Epoch) (positions []int) {
	for i := range e.Budgets {
		if n := len(positions); n < len(s.Added) && s.Added[n] == e.Budgets[i].Name {
			positions = append(positions, i)
		}
	}
	return positions
}
