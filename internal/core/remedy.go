package core

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// Remedy is the action that unblocks a cluster that is waiting for unreachable nodes. All advice to
// operators about such nodes is derived from it.
type Remedy uint8

// The remedies.
const (
	NobodySilent Remedy = iota
	Removal             // the members will remove the unreachable nodes automatically
	Forgetting          // an operator can declare the unreachable nodes dead
	Return              // at least half of a roster is unreachable and cannot be removed, so nodes must return
)

// Silent returns the unreachable nodes that the adopted config epoch depends on, and the remedy.
func (c *Core) Silent(now int64) (names []string, r Remedy) {
	led, e := c.node.Ledger, c.node.Epoch
	silent := slices.DeleteFunc(led.Concerned(), func(id ledger.NodeID) bool { return led.Live(now, id) })
	roster := led.Concerned()
	if led.Active() != e.ID { // a removal would replace the pending change, so count against the roster from before that change
		roster = e.ParentRoster
	}
	lost := 0
	for _, id := range silent {
		if slices.Contains(roster, id) {
			lost++
		}
		if e.Forced[id] == 0 {
			names = append(names, c.NodeName(id))
		}
	}
	slices.Sort(names)
	if len(names) == 0 {
		return nil, NobodySilent
	}
	if !e.Auto && 2*lost >= len(roster) {
		return names, Return
	}
	if !e.Auto {
		return names, Forgetting
	}
	switch s := c.members.Status(now); {
	case !s.Majority:
		return names, Return
	case s.NeedForget != nil || c.Document().Auto.RemoveAfter == 0:
		return names, Forgetting
	}
	return names, Removal
}
