package wire

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// refTable maps between node IDs and refs, the indices by which the rows of one epoch refer to
// nodes. It lists the epoch's members in roster order, then the parent epoch's other members,
// sorted by name.
type refTable struct {
	epoch *ledger.Epoch
	ids   []ledger.NodeID // by the node's index in packets
	refs  []int32         // by NodeID; -1 for a node that is not listed
}

// ref returns the index by which rows refer to node id, or -1 if the epoch does not list it.
func (n *refTable) ref(id ledger.NodeID) int {
	if id < 0 || int(id) >= len(n.refs) {
		return -1
	}
	return int(n.refs[id])
}

func newRefTable(dir *ledger.Directory, ep *ledger.Epoch) *refTable {
	n := &refTable{epoch: ep, refs: slices.Repeat([]int32{-1}, dir.Len())}
	for i := range ep.Roster {
		n.add(ep.Roster[i].ID)
	}
	parents := slices.Clone(ep.ParentRoster)
	slices.SortFunc(parents, func(a, b ledger.NodeID) int { return cmp.Compare(dir.Name(a), dir.Name(b)) })
	for _, id := range parents {
		n.add(id)
	}
	return n
}

func (n *refTable) add(id ledger.NodeID) {
	if n.refs[id] < 0 {
		n.refs[id] = int32(len(n.ids))
		n.ids = append(n.ids, id)
	}
}

// refCache caches the refTables of the epochs in use. Nodes usually use one epoch, and a few during
// a change, so eight entries with round-robin replacement are plenty.
type refCache struct {
	dir  *ledger.Directory
	kept [8]*refTable
	next int
}

// of returns the refTable of ep. Epochs are compared by pointer, since a ledger.Epoch is immutable
// and shared.
func (c *refCache) of(ep *ledger.Epoch) (*refTable, error) {
	for _, n := range c.kept {
		if n != nil && n.epoch == ep {
			return n, nil
		}
	}
	if len(ep.Roster) == 0 || len(ep.Roster) > MaxNodes || len(ep.ParentRoster) > MaxNodes {
		return nil, malformed(ReasonLength, "roster")
	}
	unknown := func(id ledger.NodeID) bool { return id < 0 || int(id) >= c.dir.Len() }
	if slices.ContainsFunc(ep.Roster, func(m ledger.Member) bool { return unknown(m.ID) }) || slices.ContainsFunc(ep.ParentRoster, unknown) {
		return nil, malformed(ReasonRange, "roster")
	}
	n := newRefTable(c.dir, ep)
	c.kept[c.next] = n
	c.next = (c.next + 1) % len(c.kept)
	return n, nil
}
