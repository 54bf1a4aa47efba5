// Package local is what all parts of the core know about the node that they run in.
package local

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Node is shared by the parts of one core. Package change sets Epoch and Pos, the core
// sets File, any part may set Urgent, and the other fields never change.
type Node struct {
	Name   string
	ID     ledger.NodeID
	Dir    *ledger.Directory
	Ledger *ledger.Ledger

	Tick, Term, Live time.Duration // as in core.Config
	CountDrop        func(reason string)

	Epoch *ledger.Epoch // the adopted one
	Pos   int           // in its roster; -1 for an observer, which enforces 0

	File epoch.File // this node's own

	Founds bool // this life is at the first start of its cluster

	// Until is when this life ends unless package member extends it. No schedule lasts longer.
	Until int64
	// KeepsBase exempts the schedules from that: the operator prefers service to the bound.
	KeepsBase bool
	// Aside ends the schedules at once, while another lineage serves.
	Aside bool

	// WallMillis is the wall clock at the last turn. It may order peers, and must protect no bound.
	WallMillis uint64

	Urgent bool // the next row should not wait for the tick

	parts   []part
	scratch []byte // of WriteParts
}

// ScheduleEnd returns when all schedules must end.
func (n *Node) ScheduleEnd() int64 {
	switch {
	case n.Aside:
		return 1 // long ago; 0 would mean no end
	case n.KeepsBase:
		return math.MaxInt64
	}
	return n.Until
}

// Base returns the node's base in a budget. The node must be in the roster.
func (n *Node) Base(budget int) allocator.Rate { return n.Epoch.Budgets[budget].Base[n.Pos] }

// PartWriter appends a feature's part of the next row to dst, or nothing.
type PartWriter func(now int64, dst []byte) []byte

type part struct {
	tag   ledger.Tag
	write PartWriter
}

// Attach has write called for every row of this node. Set Urgent when a part has news:
// an idle node sends few rows.
func (n *Node) Attach(tag ledger.Tag, write PartWriter) { n.parts = append(n.parts, part{tag, write}) }

// WriteParts adds the attached parts to a row that has not been sent yet.
func (n *Node) WriteParts(now int64, row *ledger.Row) {
	for _, p := range n.parts {
		n.scratch = p.write(now, n.scratch[:0])
		row.Tagged = row.Tagged.With(p.tag, n.scratch)
	}
}

// PeerPart returns a peer's newest row and its part with the tag. Either may be nil.
// The row may be of another epoch, and the peer need not be live. Rows never change,
// so a reader can skip a row whose pointer it has seen.
func (n *Node) PeerPart(id ledger.NodeID, tag ledger.Tag) (*ledger.Row, []byte) {
	row := n.Ledger.PeerRow(id)
	if row == nil {
		return nil, nil
	}
	return row, row.Tagged.Part(tag)
}
