package epoch

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// Postponed is an accepted change of the listed nodes that has not begun, because it could not finish (rule
// "finish-or-postpone"). It is never modified in place.
type Postponed struct {
	Nodes []Node `json:"nodes"` // sorted by name
	// Cells are those of the nodes that the change adds.
	Cells []Cell `json:"cells,omitempty"`
	// Dead has the operator's declarations, as in [Edit].Forced.
	Dead map[string]uint64 `json:"dead,omitempty"`
}

// Cell is the floor or the cap of one class at one node.
type Cell struct {
	Budget string         `json:"budget"`
	Class  string         `json:"class"`
	Node   string         `json:"node"`
	IsCap  bool           `json:"is_cap,omitempty"`
	Rate   allocator.Rate `json:"rate"`
}

// Wanted returns the configuration that operators have asked for: d, with the postponed change of nodes if
// there is one. The result may be d itself.
func (d *Document) Wanted() *Document {
	p := d.Notes.Postponed
	if p == nil {
		return d
	}
	out := d.withCells(p.Nodes, p.Cells)
	out.Notes.Postponed = nil
	return out
}

// setWanted validates the postponed change of r, whose document must be valid, and sets the fields for it.
func (r *Record) setWanted() (err error) {
	switch p := r.Doc.Notes.Postponed; {
	case p == nil:
		r.Wanted, r.WantedContent = r.Doc, r.Content
		return nil
	case len(p.Nodes) > NodesMax || r.Doc.Auto != nil:
		return fmt.Errorf("epoch: a postponed change needs a list of at most %d nodes", NodesMax)
	}
	r.Wanted = r.Doc.Wanted()
	if err := r.Wanted.Validate(); err != nil {
		return err
	}
	r.WantedContent, err = r.Wanted.contentHash()
	return err
}

// PostponingNodes returns a document with the nodes of present, whose Wanted is d.
func (d *Document) PostponingNodes(present *Document, dead map[string]uint64) *Document {
	out := d.withCells(present.Nodes, present.cellsOutside(d))
	if out.Validate() != nil { // the floors of the nodes that leave no longer fit the limits
		out = d.withCells(present.Nodes, nil)
	}
	out.Notes.Postponed = &Postponed{Nodes: d.Nodes, Cells: d.cellsOutside(present), Dead: dead}
	return out
}

// cellsOutside returns d's cells at the nodes that o lacks.
func (d *Document) cellsOutside(o *Document) (cells []Cell) {
	for _, b := range d.Budgets {
		for _, isCap := range []bool{false, true} {
			table, none := b.cellTable(isCap)
			for k, row := range *table {
				for i, rate := range row {
					if node := d.Nodes[i].Name; rate != none && o.node(node) < 0 {
						cells = append(cells, Cell{b.Name, b.Spec.Classes[k].Name, node, isCap, rate})
					}
				}
			}
		}
	}
	return cells
}

// withCells is like WithNodes, and also sets those of the cells whose budget, class and node exist.
func (d *Document) withCells(nodes []Node, cells []Cell) *Document {
	out := d.WithNodes(nodes).Clone()
	for _, c := range cells {
		b, i := out.budget(c.Budget), out.node(c.Node)
		if b == nil || i < 0 || classAt(&b.Spec, c.Class) < 0 {
			continue
		}
		table, none := b.cellTable(c.IsCap)
		for len(*table) < len(b.Spec.Classes) {
			*table = append(*table, slices.Repeat([]allocator.Rate{none}, len(nodes)))
		}
		(*table)[classAt(&b.Spec, c.Class)][i] = c.Rate
	}
	out.Canonical()
	return out
}

// cellTable returns b's caps or floors, and the value that stands for no bound.
func (b *Budget) cellTable(caps bool) (table *[][]allocator.Rate, none allocator.Rate) {
	if caps {
		return &b.Spec.Caps, -1
	}
	return &b.Spec.Floors, 0
}
