package core

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// This part tells operators whether peers allocate from the same facts as this
// node. No decision depends on it.
//
// A node's digest is the sum of the content hashes of the rows in its view. Two nodes
// rarely have the same rows at the same moment, but each row lists the rows that its
// publisher had heard. The receiver adds up the hashes of exactly those and compares.

// agreementTracker compares the digests of peers with this node's.
type agreementTracker struct {
	node      *local.Node
	shares    *share.Set
	histories []rowHistory     // by NodeID
	content   []allocator.Rate // scratch of the hashes
	digest    uint32
	digestAt  uint64 // shares.ViewChanges when digest was computed
}

// newAgreementTracker returns a tracker that has seen no row.
func newAgreementTracker(node *local.Node, shares *share.Set) *agreementTracker {
	return &agreementTracker{node: node, shares: shares}
}

// currentDigest returns the digest of the present view, including this node's next row.
func (a *agreementTracker) currentDigest() uint32 {
	if at := a.shares.ViewChanges(); at != a.digestAt {
		a.digest, a.digestAt = a.sumViews(), at
	}
	return a.digest
}

// recordOwn records this node's row and reports whether its content has changed.
func (a *agreementTracker) recordOwn(r *ledger.Row) (changed bool) {
	t := a.historyOf(r.Node)
	before := t.hash
	t.add(ledger.Heard{Inc: r.Inc, Seq: r.Seq}, a.rowHash(r))
	return t.hash != before
}

// merge checks the digest of a peer's row. If some rows that it lists have not
// arrived, the check is repeated with that peer's next row.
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

// agrees reports whether a peer's rows matched within the last term.
func (a *agreementTracker) agrees(now int64, id ledger.NodeID) bool {
	at := a.historyOf(id).agreed
	return at != 0 && now-at <= a.node.Term.Nanoseconds()
}

// pendingRow is a row that could not be judged yet, and its content's hash.
type pendingRow struct {
	row  *ledger.Row
	hash uint32
}

// compare compares a row's digest with this node's copies of the rows that it lists.
// It returns false if one is missing.
func (a *agreementTracker) compare(now int64, r *ledger.Row, sum uint32) (decided bool) {
	if len(a.shares.Budgets()) == 0 { // a cluster with only key limits allocates nothing
		a.historyOf(r.Node).agreed = now
		return true
	}
	live := a.shares.Budgets()[0].View.Live // as of the last pass
	for i, m := range a.node.Epoch.Roster {
		if m.ID == r.Node || !live[i] || int(m.ID) >= len(r.Heard) {
			continue
		}
		hash, ok := a.historyOf(m.ID).find(r.Heard[m.ID])
		if !ok {
			return false // too old, or not here yet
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

// rowHash is the hash of a published row's content.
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

// contentHash condenses what a row brings to the allocation.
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

// rowHistoryLen is how many rows of each node are remembered: a few seconds' worth.
const rowHistoryLen = 64

// rowHistory remembers the newest rows of one node.
type rowHistory struct {
	rows [rowHistoryLen]rowHashEntry
	next int
	// agreed is when a row of the node last matched, lease clock; 0 for never.
	agreed   int64
	waiting  pendingRow
	sections []ledger.Section // of the newest row, and their hash
	hash     uint32
}

type rowHashEntry struct {
	heard ledger.Heard
	hash  uint32
}

// historyOf returns the memory of a node's rows.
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

// find returns the hash of a row. A row that never arrived is assumed to match its
// two neighbours if those are equal.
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

// at is the i-th newest.
func (w *rowHistory) at(i int) *rowHashEntry { return &w.rows[(w.next-i+rowHistoryLen)%rowHistoryLen] }
