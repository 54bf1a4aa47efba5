// Package local holds the state of the local node that all components of package core share: its
// name, ledger and config epoch ([Node]). It also persists the ledger's state (disk.go), and
// handles another process with the same node name (identity.go).
package local

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// WallOrigin is the Unix time in milliseconds from which a core's wall clock counts, so
// that sequence numbers stay small: 2024-01-01 UTC.
const WallOrigin = 1_704_067_200_000

// Node is shared by the components of one core. Package change sets Epoch and Pos, package
// membership sets Until, the core sets File, Aside and WallMillis, and any component may set
// Urgent. The other fields never change.
type Node struct {
	Name   string
	ID     ledger.NodeID
	Dir    *ledger.Directory
	Ledger *ledger.Ledger

	Tick, Term, Live time.Duration // as in core.Config
	CountDrop        func(reason string)

	Epoch *ledger.Epoch // the adopted config epoch
	Pos   int           // position in the epoch's roster; -1 for a non-member (observer), which admits nothing

	File epoch.File // this node's own configuration file

	Founds bool // this process is bootstrapping its cluster for the first time

	// Until is when this incarnation's membership lease expires, unless package membership extends
	// it. No limiter schedule lasts longer.
	Until int64
	// KeepsBase lets limiter schedules continue after Until, for operators who prefer availability
	// to a strict limit.
	KeepsBase bool
	// Aside makes the node admit nothing. It is set while another lineage of the cluster (the other
	// side of a split) is serving.
	Aside bool

	// WallMillis is the wall-clock time at the start of the latest iteration of the control loop.
	// Nodes compare such timestamps to decide whose request has waited longest for a shared bucket.
	// Wall clocks can be wrong, so no safety guarantee may depend on it.
	WallMillis uint64

	Urgent bool // send the next gossip row now, without waiting for the tick

	parts   []part
	scratch []byte // buffer for WriteParts
}

// ScheduleEnd returns the time at which all limiter schedules must end.
func (n *Node) ScheduleEnd() int64 {
	switch {
	case n.Aside:
		return 1 // long ago; 0 would mean no end
	case n.KeepsBase:
		return math.MaxInt64
	}
	return n.Until
}

// Base returns this node's own part of a budget's rate, before any loans. The node must be a member
// of the cluster.
func (n *Node) Base(budget int) allocator.Rate { return n.Epoch.Budgets[budget].Base[n.Pos] }

// PartWriter appends to dst the data that one feature adds to this node's next gossip message
// (row), as an extension field. It may append nothing.
type PartWriter func(now int64, dst []byte) []byte

type part struct {
	tag   ledger.Tag
	write PartWriter
}

// Attach registers write, which is called for every gossip row of this node to fill the extension
// field with the given tag. An idle node sends few rows, so set Urgent when the field has an
// update.
func (n *Node) Attach(tag ledger.Tag, write PartWriter) { n.parts = append(n.parts, part{tag, write}) }

// WriteParts adds the registered extension fields to a row that has not been sent yet.
func (n *Node) WriteParts(now int64, row *ledger.Row) {
	for _, p := range n.parts {
		n.scratch = p.write(now, n.scratch[:0])
		row.Tagged = row.Tagged.With(p.tag, n.scratch)
	}
}

// PeerPart returns a peer's newest row and the row's extension field with the given tag. Either may
// be nil. The row may belong to another epoch, and the peer need not be live. Rows are immutable,
// so a reader can skip a row whose pointer it has seen.
func (n *Node) PeerPart(id ledger.NodeID, tag ledger.Tag) (*ledger.Row, []byte) {
	row := n.Ledger.PeerRow(id)
	if row == nil {
		return nil, nil
	}
	return row, row.Tagged.Part(tag)
}
