package change

import (
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/model/epoch"
)

// view answers questions about the epochs and the members that a node knows. It changes nothing.
type view struct {
	node    *local.Node
	lineage *Lineage
}

// runs reports whether a node is reachable, and has not handed over in order to stop.
func (c view) runs(now int64, id ledger.NodeID) bool {
	left, _ := c.node.Ledger.HasLeft(id)
	return !left && c.node.Ledger.Live(now, id)
}

// concerns reports whether id is a member, or a node that a pending change may be waiting for.
func (c view) concerns(id ledger.NodeID) bool {
	top := c.lineage.top.Epoch
	if top.Position(id) >= 0 || c.node.Ledger.Active() == top.ID {
		return top.Position(id) >= 0
	}
	return slices.Contains(top.ParentRoster, id) || slices.Contains(c.node.Ledger.Concerned(), id)
}

// stillDead returns the nodes that the edit e declares dead, plus those declared dead by the
// pending changes that e replaces. A node of the second kind is omitted if the new configuration
// lists it again.
func (c view) stillDead(e *epoch.Edit) map[string]uint64 {
	dead := map[string]uint64{}
	for _, r := range []*epoch.Record{c.lineage.top, c.lineage.cur} {
		if r.Epoch.ID != c.node.Ledger.Active() && r.Epoch.Parent == c.node.Ledger.Active() {
			maps.Copy(dead, r.Forced())
		}
	}
	for _, n := range e.Document.Nodes {
		delete(dead, n.Name)
	}
	if c.node.Epoch.Auto { // omit nodes that have restarted since, because only a minority of the roster can be declared dead
		maps.DeleteFunc(dead, func(name string, incarnation uint64) bool {
			return c.node.Ledger.HighestOf(c.node.Dir.Intern(name)) > incarnation
		})
	}
	maps.Copy(dead, e.Forced)
	return dead
}

// pending returns the adopted epoch in a list, unless it is active.
func (c view) pending() []*epoch.Record {
	if cur := c.lineage.cur; cur.Epoch.ID != c.node.Ledger.Active() {
		return []*epoch.Record{cur}
	}
	return nil
}

// unconfirmed reports whether a node started without persisted state and has not yet been confirmed
// by its peers.
func (c view) unconfirmed(id ledger.NodeID) bool {
	if id == c.node.ID {
		return c.node.Ledger.Standing().Recovering
	}
	row := c.node.Ledger.PeerRow(id)
	return row != nil && row.Recovering
}
