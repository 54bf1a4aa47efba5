package core

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// This file shows operators whether peers compute their allocations from the same inputs as this
// node. No decision depends on the result.
//
// A node's digest is the sum of the content hashes of the gossip rows in its view. Two nodes rarely
// hold the same rows at the same moment, but each row lists the rows that its publisher had
// received. The receiver adds up the hashes of exactly those rows, and compares the sum with the
// digest.

// agreementTracker compares the allocation inputs of peers with this node's, by their digests.
type agreementTracker struct {
	node      *local.Node
	shares    *share.Set
	planner   *share.Planner
	histories []rowHistory     // by NodeID
	content   []allocator.Rate // scratch buffer for hashing
	digest    uint32
	digestAt  uint64 // planner.ViewChanges when digest was computed
}

// newAgreementTracker returns a tracker with an empty history.
func newAgreementTracker(node *local.Node, shares *share.Set, planner *share.Planner) *agreementTracker {
	return &agreementTracker{node: node, shares: shares, planner: planner}
}

// currentDigest returns a hash of this node's allocation inputs: the peers' newest gossip rows, and
// the row that this node is about to send.
func (a *agreementTracker) currentDigest() uint32 {
	if at := a.planner.ViewChanges(); at != a.digestAt {
		a.digest, a.digestAt = a.sumViews(), at
	}
	return a.digest
}

// recordOwn records a row that this node publishes, and reports whether its content differs from
// the previous row's.
func (a *agreementTracker) recordOwn(r *ledger.Row) (changed bool) {
	t := a.historyOf(r.Node)
	before := t.hash
	t.add(ledger.Heard{Inc: r.Inc, Seq: r.Seq}, a.rowHash(r))
	return t.hash != before
}

// merge records a peer's gossip row and checks the row's digest. The check needs the rows of other
// nodes that the peer had received. If some of those have not arrived here, the check is repeated
// when the peer's next row arrives.
func (a *agreementTracker) merge(now int64, r *ledger.Row) {
	t := a.historyOf(r.Node)
	own := a.rowHash(r)
	t.add(ledger.Heard{Inc: r.Inc, Seq: r.Seq}, own)
	if w := t.waiting; w.row != nil {
		a.compare(now, w.row, w.hash)
		t.waiting = pendingRow{}
	}
	if r.Heard != nil && !a.compare(now, r, own) {
		a.historyOf(r.Node).waiting = pendingRow{r, own}
	}
}

// agrees reports whether a peer's digest of its allocation inputs matched this node's within the
// last loan term.
func (a *agreementTracker) agrees(now int64, id ledger.NodeID) bool {
	at := a.historyOf(id).agreed
	return at != 0 && now-at <= a.node.Term.Nanoseconds()
}

// pendingRow is a peer's gossip row whose digest cannot be checked yet, because the digest covers
// rows of other nodes that have not arrived here.
type pendingRow struct {
	row  *ledger.Row
	hash uint32
}

// compare recomputes the digest of row r from this node's copies of the rows that r's publisher had
// received, and records a match. It returns false if one of those copies is missing.
func (a *agreementTracker) compare(now int64, r *ledger.Row, sum uint32) (decided bool) {
	if len(a.shares.Budgets()) == 0 { // a cluster with only key limits allocates nothing
		a.historyOf(r.Node).agreed = now
		return true
	}
	live := a.shares.Budgets()[0].View.Live // as of the last iteration of the control loop
	for i, m := range a.node.Epoch.Roster {
		if m.ID == r.Node || !live[i] || int(m.ID) >= len(r.Heard) {
			continue
		}
		hash, ok := a.historyOf(m.ID).find(r.Heard[m.ID])
		if !ok {
			return false // that row is too old, or has not arrived yet
		}
		sum += hash
	}
	if sum == r.Digest {
		a.historyOf(r.Node).agreed = now
	}
	return true
}

func (a *agreementTracker) sumViews() (sum uint32) {
	for i, m := range a.node.Epoch.Roster {
		a.content = a.content[:0]
		live := false
		for _, b := range a.shares.Budgets() {
			live = b.View.Live[i]
			a.content = append(a.content, b.View.Ceilings[i])
			for k := range b.Classes() {
				a.content = append(a.content, b.View.Demand[k*len(b.Total)+i])
			}
		}
		if live {
			sum += contentHash(a.node.Dir.Name(m.ID), a.content)
		}
	}
	return sum
}

// rowHash returns the hash of a row's content. It reuses the previous hash if the row shares its
// Sections slice with the same node's previous row.
func (a *agreementTracker) rowHash(r *ledger.Row) uint32 {
	t := a.historyOf(r.Node)
	if t.sections != nil && share.SameMemory(t.sections, r.Sections) {
		return t.hash
	}
	t.sections, t.hash = r.Sections, a.hashOf(r)
	return t.hash
}

func (a *agreementTracker) hashOf(r *ledger.Row) uint32 {
	a.content = a.content[:0]
	for i := range r.Sections {
		a.content = append(a.content, r.Sections[i].Ceiling)
		a.content = append(a.content, r.Sections[i].Demand...)
	}
	return contentHash(a.node.Dir.Name(r.Node), a.content)
}

// contentHash hashes a node's inputs to the allocation: its name, ceilings and demand.
func contentHash(name string, content []allocator.Rate) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	var b [8]byte
	for _, r := range content {
		binary.BigEndian.PutUint64(b[:], uint64(r))
		_, _ = h.Write(b[:])
	}
	return h.Sum32()
}

// rowHistoryLen is the number of rows per node whose hashes are kept. They cover a few seconds.
const rowHistoryLen = 64

// rowHistory is a ring buffer with the hashes of one node's newest rows.
type rowHistory struct {
	rows [rowHistoryLen]rowHashEntry
	next int
	// agreed is when the node's digest last matched the one computed here, on the lease clock; 0
	// for never.
	agreed   int64
	waiting  pendingRow
	sections []ledger.Section // sections of the newest row; hash is their hash
	hash     uint32
}

type rowHashEntry struct {
	heard ledger.Heard
	hash  uint32
}

// historyOf returns the row history of a node, and creates it if necessary.
func (a *agreementTracker) historyOf(id ledger.NodeID) *rowHistory {
	for int(id) >= len(a.histories) {
		a.histories = append(a.histories, rowHistory{})
	}
	return &a.histories[id]
}

func (w *rowHistory) add(h ledger.Heard, hash uint32) {
	w.rows[w.next%rowHistoryLen] = rowHashEntry{h, hash}
	w.next++
}

// find returns the hash of the row h. If that row never arrived, but the rows before and after it
// have the same hash, find returns that hash.
func (w *rowHistory) find(h ledger.Heard) (uint32, bool) {
	after := w.at(1)
	for i := 1; i <= rowHistoryLen; i++ {
		s := w.at(i)
		switch {
		case s.heard == h:
			return s.hash, true
		case s.heard.Inc != h.Inc:
			return 0, false
		case s.heard.Seq < h.Seq:
			return s.hash, i > 1 && s.hash == after.hash
		}
		after = s
	}
	return 0, false
}

// at returns the i-th newest entry, counting from 1.
func (w *rowHistory) at(i int) *rowHashEntry { return &w.rows[(w.next-i+rowHistoryLen)%rowHistoryLen] }
