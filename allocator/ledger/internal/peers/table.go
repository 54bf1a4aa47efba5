// Package peers stores the newest gossip row of each peer, the peer's highest known incarnation,
// and the send times of this node's own rows.
//
// Rows are ordered by their publisher's incarnation and sequence number, and their age is measured
// on this node's clock. The ledger's Merge fills the table, and the other components read it. A
// Table is not safe for concurrent use.
package peers

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Table holds the peers' newest rows and the send times of this incarnation's rows.
type Table struct {
	cfg        model.Config
	inc, seq   uint64 // of this node's newest row
	log        publishLog
	peers      []peer
	distrusted model.Set
}

// peer is the state of one other node. A stored gossip row with incarnation 0 means that none has
// been received.
type peer struct {
	row   Row    // newest by (inc, seq)
	full  Row    // newest row of the same incarnation that carries the full Heard vector
	at    int64  // clock reading when row was merged
	floor uint64 // rows of lower incarnations are refused
	// refusedUntil is set to a future time when a row of the peer is rejected because its
	// incarnation is below floor. Until that time, this node's rows report floor to the peer, so
	// that the peer can restart with a higher incarnation.
	refusedUntil int64
}

// New returns an empty table for incarnation inc.
func New(cfg model.Config, inc uint64) *Table { return &Table{cfg: cfg, inc: inc} }

// Restart begins incarnation inc. It keeps only each peer's highest known incarnation and the set
// of distrusted peers.
func (t *Table) Restart(inc uint64) {
	t.inc = inc
	t.seq = 0
	t.log = publishLog{}
	for k := range t.peers {
		t.peers[k] = peer{floor: t.peers[k].floor}
	}
}

// Grow extends the table to n nodes. n must be at least Len.
func (t *Table) Grow(n int) { t.peers = append(t.peers, make([]peer, n-len(t.peers))...) }

// Len returns the number of nodes in the table.
func (t *Table) Len() int { return len(t.peers) }

// Own returns this node's incarnation and the sequence number of its newest row.
func (t *Table) Own() Heard { return Heard{t.inc, t.seq} }

// Publish assigns this node's next sequence number, which is at least seq, and records now as the
// row's send time.
func (t *Table) Publish(now int64, seq uint64) {
	t.seq = max(t.seq+1, seq)
	//mutant:term-from-send/late-clock add 500e6 at 2
	t.log.add(t.seq, now, max(t.cfg.LeaseWait(t.cfg.Term), int64(t.cfg.Live)))
}

// Sent returns when this node published row h, if h is a recent row of this incarnation.
func (t *Table) Sent(h Heard) (at int64, ok bool) {
	if h.Inc != t.inc {
		return 0, false
	}
	return t.log.at(h.Seq)
}

// Lease returns until when this node may use the loans in the peer's row r. The term starts when
// this node sent the row that r acknowledges. current is set if that row belongs to this node's
// current incarnation; otherwise its sequence number is meaningless, and the loans are unusable
// (rule "same-incarnation").
func (t *Table) Lease(r *Row) (s loanbook.Lease, current bool) {
	//mutant:same-incarnation set true
	if r.Echo.Inc == t.inc {
		s.Heard = r.Echo.Seq
		current = true
		if at, ok := t.log.at(s.Heard); ok {
			s.Valid, s.End = true, t.cfg.TermEnd(at, r.Ballot.LoanTerm(r.Term))
		}
	}
	return s, current
}

// Refuse reports whether incarnation inc of k is known to have ended. If so, it records the
// rejection for RefusedLately.
func (t *Table) Refuse(now int64, k int, inc uint64) bool {
	p := &t.peers[k]
	if inc < p.floor {
		p.refusedUntil = now + int64(t.cfg.Live)
	}
	return inc < p.floor
}

// RefusedLately reports whether node k recently sent a row with an incarnation number below the
// highest one known for k. That usually means that k's wall clock was set back. Once k receives a
// row that reports the higher number, it restarts with a number above it.
func (t *Table) RefusedLately(now int64, k int) bool {
	return t.peers[k].refusedUntil != 0 && now < t.peers[k].refusedUntil
}

// Stale reports whether a row of k that is at least as new as h was merged (rule "newest-row").
func (t *Table) Stale(k int, h Heard) bool {
	r := &t.peers[k].row
	//mutant:newest-row set false
	return !Heard{r.Inc, r.Seq}.Before(h)
}

// Put stores a copy of r as the newest row of k. full is set if r carries the full Heard vector.
func (t *Table) Put(now int64, k int, r *Row, full bool) {
	p := &t.peers[k]
	p.row, p.at = *r, now
	if full {
		p.full = *r
		p.full.Layout = nil // the layout may be evicted while this row is still stored
	} else if p.full.Inc != r.Inc {
		p.full = Row{}
	}
}

// Row returns the newest row of k, or nil. It is valid until the table changes.
func (t *Table) Row(k int) *Row {
	if k >= len(t.peers) || t.peers[k].row.Inc == 0 {
		return nil
	}
	return &t.peers[k].row
}

// FullRow is like Row, but returns k's newest row that carries the full Heard vector (its
// acknowledgements of all nodes).
func (t *Table) FullRow(k int) *Row {
	if k >= len(t.peers) || t.peers[k].full.Inc == 0 {
		return nil
	}
	return &t.peers[k].full
}

// MergedAt returns when the newest row of k was merged, or 0 if none was.
func (t *Table) MergedAt(k int) int64 { return t.peers[k].at }

// Floor returns the highest incarnation of k that this node has recorded.
func (t *Table) Floor(k int) uint64 { return t.peers[k].floor }

// SetFloor records that all incarnations of k below inc have ended.
func (t *Table) SetFloor(k int, inc uint64) { t.peers[k].floor = inc }

// HeardOf returns the incarnation and sequence number of node k's newest merged row. If this node
// knows of a later incarnation of k, from its state file or from a peer, but has no row of it,
// HeardOf returns that incarnation with sequence number 0 (rule "stale-ack").
func (t *Table) HeardOf(k int) Heard {
	p := &t.peers[k]
	if p.row.Inc < p.floor {
		return Heard{Inc: p.floor}
	}
	return Heard{p.row.Inc, p.row.Seq}
}

// Highest returns the highest incarnation of k that this node has recorded or any stored row
// reports.
func (t *Table) Highest(k int) uint64 {
	if k >= len(t.peers) {
		return 0
	}
	high := t.peers[k].floor
	for i := range t.peers {
		if r := t.Row(i); r != nil {
			high = max(high, r.HeardOf(k).Inc)
		}
	}
	return high
}

// LongestTerm returns the longest loan term among this node's own and those in the peers' newest
// rows.
func (t *Table) LongestTerm() time.Duration {
	term := t.cfg.Term
	for k := range t.peers {
		term = max(term, t.peers[k].row.Term)
	}
	return term
}

// UsesLayout reports whether the newest row of some node has layout y.
func (t *Table) UsesLayout(y *loanbook.Layout) bool {
	return slices.ContainsFunc(t.peers, func(p peer) bool { return p.row.Layout == y })
}

// Fresh reports whether a row of k arrived within the liveness window.
func (t *Table) Fresh(now int64, k int) bool {
	p := &t.peers[k]
	return p.row.Inc != 0 && now-p.at <= int64(t.cfg.Live)
}

// Live reports whether a row of k arrived within the liveness window, and acknowledges a row that
// this node sent within that window.
func (t *Table) Live(now int64, k int) bool {
	if !t.Fresh(now, k) {
		return false
	}
	at, ok := t.Sent(t.peers[k].row.Echo)
	return ok && now-at <= int64(t.cfg.Live)
}

// Distrust sets whether k's clock drifts too much for loans and votes.
func (t *Table) Distrust(k int, on bool) {
	t.distrusted.Add(k)
	t.distrusted[k] = on
}

// Distrusted reports whether k's clock drifts too much for loans and votes.
func (t *Table) Distrusted(k int) bool { return t.distrusted.Has(k) }
