package core

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// RosterInForce returns the names of the members under the newest config epoch that any node is
// known to have activated. It returns nil while a node without persisted state cannot tell.
//
// A running node follows the roster by activating epochs itself. That is not enough for a node that
// starts during a roster change, which may stay pending for long, or for a node that cannot save,
// and so adopts no epoch. They depend on the peers' rows.
func (c *Core) RosterInForce() []string {
	e, active := c.changes.Newest(), c.Active()
	if e.Parent.Less(active) { // the newest epoch is the active one, or a rival of it
		e = c.node.Epoch
	}
	ids := make([]ledger.NodeID, len(e.Roster))
	for i, m := range e.Roster {
		ids[i] = m.ID
	}
	if e.ID != active && len(e.ParentRoster) > 0 && !slices.Equal(ids, e.ParentRoster) {
		switch activated, pending := c.rosterChange(e); {
		case activated:
		case pending || active != ledger.EpochID{}:
			ids = e.ParentRoster // a parent was always activated (rule "active-parent")
		default:
			return nil
		}
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = c.NodeName(id)
	}
	return names
}

// rosterChange reports whether the rows of the earlier members show that one of them has activated
// e, or else that one with persisted state has not. The epoch must change the roster.
func (c *Core) rosterChange(e *ledger.Epoch) (activated, pending bool) {
	for _, id := range e.ParentRoster {
		row := c.node.Ledger.WholeRow(id)
		if row == nil || e.ID.Less(row.Epoch) {
			continue
		}
		// A row's wait set lists the earlier members until its publisher activates the epoch, and
		// the new ones from then on.
		if row.Epoch == e.ID && len(row.Extra) == len(e.Roster) && !slices.ContainsFunc(row.Extra, func(x ledger.NodeID) bool { return e.Position(x) < 0 }) {
			return true, false
		}
		pending = pending || !row.Recovering
	}
	return false, pending
}
