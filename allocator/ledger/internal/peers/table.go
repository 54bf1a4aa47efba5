// Package peers keeps what this life and the other nodes have heard of each other: the
// newest row of each, which of its lives are over, and when each own row was sent. Rows are
// ordered by their publisher's life and seq, and aged by this node's clock. A Table has one owner.
package peers

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Table is the rows of one life of this node and of its peers.
type Table struct {
	cfg        model.Config
	inc, seq   uint64 // of the newest own row
	log        publishLog
	peers      []peer
	distrusted model.Set
}

// peer is what is known of one other node. A row without a life stands for none.
type peer struct {
	row   Row    // newest by (inc, seq)
	full  Row    // newest of the same life that says what it has heard of everybody
	at    int64  // clock reading when row was merged
	floor uint64 // rows of lower incarnations are refused
	// refusedUntil is until when rows tell it the floor, after one of its rows was below that.
	refusedUntil int64
}

// New returns the empty table of life inc.
func New(cfg model.Config, inc uint64) *Table { return &Table{cfg: cfg, inc: inc} }

// Restart begins life inc. It keeps only which lives have ended, and who is distrusted.
func (t *Table) Restart(inc uint64) {
	t.inc, t.seq, t.log = inc, 0, publishLog{}
	for k := range t.peers {
		t.peers[k] = peer{floor: t.peers[k].floor}
	}
}

// Grow makes room for n nodes, which is at least Len.
func (t *Table) Grow(n int) { t.peers = append(t.peers, make([]peer, n-len(t.peers))...) }

// Len returns for how many nodes there is room.
func (t *Table) Len() int { return len(t.peers) }

// Own names this life and its newest row.
func (t *Table) Own() Heard { return Heard{t.inc, t.seq} }

// Publish numbers the next own row, at least seq, and notes that it is sent after now.
func (t *Table) Publish(now int64, seq uint64) {
	t.seq = max(t.seq+1, seq)
	//mutant:term-from-send/late-clock add 500e6 at 2
	t.log.add(t.seq, now, max(t.cfg.LeaseWait(t.cfg.Term), int64(t.cfg.Live)))
}

// Sent returns when the own row h was published, if that is a recent row of this life.
func (t *Table) Sent(h Heard) (at int64, ok bool) {
	if h.Inc != t.inc {
		return 0, false
	}
	return t.log.at(h.Seq)
}

// Lease returns for how long the loans in r may be used. mine says that r has heard this
// life: a seq means nothing without its incarnation (rule "same-life").
func (t *Table) Lease(r *Row) (s loanbook.Lease, current bool) {
	//mutant:same-life set true
	if r.Echo.Inc == t.inc {
		s.Heard, current = r.Echo.Seq, true
		if at, ok := t.log.at(s.Heard); ok {
			s.Valid, s.End = true, t.cfg.TermEnd(at, r.Ballot.LoanTerm(r.Term))
		}
	}
	return s, current
}

// Refuse reports whether life inc of k is known to be over, and if so notes that it was heard.
func (t *Table) Refuse(now int64, k int, inc uint64) bool {
	p := &t.peers[k]
	if inc < p.floor {
		p.refusedUntil = now + int64(t.cfg.Live)
	}
	return inc < p.floor
}

// RefusedLately reports whether k sends rows of a life below its floor. Its clock was probably
// set back, and it restarts above the floor once a row names that.
func (t *Table) RefusedLately(now int64, k int) bool {
	return t.peers[k].refusedUntil != 0 && now < t.peers[k].refusedUntil
}

// Stale reports whether a row of k that is at least as new as h was merged (rule "newest-row").
func (t *Table) Stale(k int, h Heard) bool {
	r := &t.peers[k].row
	//mutant:newest-row set false
	return !Heard{r.Inc, r.Seq}.Before(h)
}

// Put makes a copy of r the newest row of k. whole says that it has heard of everybody.
func (t *Table) Put(now int64, k int, r *Row, full bool) {
	p := &t.peers[k]
	p.row, p.at = *r, now
	if full {
		p.full = *r
		p.full.Layout = nil // it may be forgotten before this row is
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

// FullRow is like Row, for the newest row that says what k has heard of everybody.
func (t *Table) FullRow(k int) *Row {
	if k >= len(t.peers) || t.peers[k].full.Inc == 0 {
		return nil
	}
	return &t.peers[k].full
}

// MergedAt returns when the newest row of k was merged, 0 if none was.
func (t *Table) MergedAt(k int) int64 { return t.peers[k].at }

// Floor returns the highest life of k that this node has taken note of.
func (t *Table) Floor(k int) uint64 { return t.peers[k].floor }

// SetFloor notes that the lives of k below inc are over.
func (t *Table) SetFloor(k int, inc uint64) { t.peers[k].floor = inc }

// HeardOf names the newest merged row of k. Where a later life is known only from disk or
// from a witness, it names that life without a seq (rule "stale-ack").
func (t *Table) HeardOf(k int) Heard {
	p := &t.peers[k]
	if p.row.Inc < p.floor {
		return Heard{Inc: p.floor}
	}
	return Heard{p.row.Inc, p.row.Seq}
}

// Highest returns the highest life of k that this node or any of the rows knows of.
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

// LongestTerm returns the longest of this node's term and those in the rows.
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

// Fresh reports whether k was heard within the live window.
func (t *Table) Fresh(now int64, k int) bool {
	p := &t.peers[k]
	return p.row.Inc != 0 && now-p.at <= int64(t.cfg.Live)
}

// Live reports whether k is fresh, and had heard an own row sent within the live window.
func (t *Table) Live(now int64, k int) bool {
	if !t.Fresh(now, k) {
		return false
	}
	at, ok := t.Sent(t.peers[k].row.Echo)
	return ok && now-at <= int64(t.cfg.Live)
}

// Distrust says whether k's clock drifts too much for loans and votes.
func (t *Table) Distrust(k int, on bool) {
	t.distrusted.Add(k)
	t.distrusted[k] = on
}

// Distrusted reports what Distrust was told of k.
func (t *Table) Distrusted(k int) bool { return t.distrusted.Has(k) }
