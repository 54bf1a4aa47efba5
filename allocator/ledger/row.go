package ledger

import (
	"time"

	"github.com/subak-io/subak/allocator"
)

// Row is the gossip message that a node publishes periodically about its budgets. It never changes
// for a given (Node, Inc, Seq), so it may be kept, relayed and merged by pointer.
type Row struct {
	Node     NodeID
	Inc, Seq uint64
	// Term is the duration of the publisher's loans. A borrower uses the shorter of this and its
	// own term.
	Term  time.Duration
	Epoch EpochID
	// Acked is set if the publisher has acknowledged Epoch: its use and its loans fit its bases in
	// that epoch (rule "recall-before-ack").
	Acked bool
	// Recovering is set if the publisher lost its persisted state and peers have not yet confirmed
	// its config epoch. Such a node does not count towards the quorum that confirms another node's
	// restart.
	Recovering bool
	// Clock is the publisher's lease clock when it made the row, in milliseconds, rounded
	// down, modulo 2^32 (49 days); 0 means absent. Peers use it only to measure drift.
	Clock uint32
	// Digest is a hash of the publisher's view and targets. It shows operators whether nodes agree,
	// and no decision depends on it.
	Digest uint32
	// Heard lists, by NodeID, the newest row of each node that the publisher has merged. An entry
	// therefore also acknowledges the loans in that row. A zero entry, or an index beyond the
	// slice, means none. An entry with an incarnation but Seq 0 means that the incarnation is known
	// (from disk or from a peer), but none of its rows was merged. Heard is either complete or nil.
	// nil means that this copy of the row omits it, and the row then counts neither as confirmation
	// of a peer's restart nor towards the activation of an epoch.
	Heard []Heard
	// Only replaces Heard, which is then nil, in a copy of the row made for a single peer. It holds
	// just that peer's entry of Heard, which is enough for loans, acknowledgements and liveness
	// between the two nodes.
	Only *Entry
	// Extra is the publisher's wait set: the nodes that must acknowledge Epoch (rule "wait-set").
	// Members that are new in Epoch are listed only after the publisher has activated the epoch.
	Extra []NodeID
	// Sections, one for each budget, in the epoch's order.
	Sections []Section
	// Pressures lists the budgets that report pressure, in the order of Sections.
	Pressures []Pressure
	// Tagged holds the optional extension fields. The publisher may add to it until the row is
	// sent.
	Tagged Tagged
}

// Entry is one element of Row.Heard: the newest row of node Of that the publisher had merged.
type Entry struct {
	Of NodeID
	Heard
}

// heardOf returns the newest row of node id that r's publisher had merged, or zero if this copy of
// r omits that entry.
func (r *Row) heardOf(id NodeID) Heard {
	if r.Only != nil && r.Only.Of == id {
		return r.Only.Heard
	}
	if int(id) < len(r.Heard) {
		return r.Heard[id]
	}
	return Heard{}
}

// Section holds the data about one budget in a gossip row.
type Section struct {
	// Ceiling is the part of its base that the publisher may use or lend. After a restart it is 0
	// until peers have confirmed the restart, the quarantine is over, and the node has an active
	// config epoch.
	Ceiling allocator.Rate
	// Demand per class, in steps of 1000 micro-units (DemandGrain).
	Demand []allocator.Rate
	Loans  []Loan // sorted by To, amounts > 0
	Caps   []Cap  // sorted by Lender
}

// DemandGrain is the resolution of published demand. Every node, the publisher included, computes
// the allocation from the rounded value.
const DemandGrain allocator.Rate = 1000

// Loan is capacity that the publishing node leases to another node. It expires after Row.Term
// unless it is renewed.
type Loan struct {
	To     NodeID
	Amount allocator.Rate
}

// Cap is a release: a borrower's promise to use less of a loan, which returns capacity before the
// loan expires (rule "release"). The borrower uses at most Amount of any loan that Lender published
// before Lender received the borrower's row number Seq.
type Cap struct {
	Lender NodeID
	Seq    uint64
	Amount allocator.Rate
}
