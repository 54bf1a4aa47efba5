package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Bounds on the size of a model-checked cluster. They are array lengths, so that a state is one
// flat value.
const (
	maxNodes        = 3
	maxIncarnations = 8  // a node's incarnations are 1 to maxIncarnations-1
	mailKept        = 2  // rows in flight from one node to another
	maxPathSeq      = 62 // the highest sequence number; it and its successor must fit as bit positions in a 64-bit mask
)

// actor is one running process: its ledger, and the state of its data plane and disk. An actor that
// is part of a state is immutable. A move modifies a clone, so states share all actors that the
// move did not touch.
type actor struct {
	l       *Ledger
	plane   []Step // the enforced rate schedule, in the process's own clock
	written uint64 // StoredVersion at the last save
}

// worldState is one state of the model-checked cluster: every process, every row in flight and
// every disk.
type worldState struct {
	t      int64 // real time in steps
	actors [maxNodes]*actor
	// mail[i][j] holds the rows in flight from i to j, oldest first. Delivery does not remove a
	// row, because it may arrive twice. A row that is never delivered counts as lost.
	mail [maxNodes][maxNodes][mailKept]*Row
	disk [maxNodes]*Stored
	// incarnations is how many incarnations each node has used.
	incarnations [maxNodes]uint8
	// continuable has, for a stopped node, whether its restart may still be a quick one.
	continuable [maxNodes]bool
	// continued is the first incarnation in the node's latest series of quick restarts.
	continued [maxNodes]uint8
	crashes   int8  // number of crashes still allowed
	edited    uint8 // bit set of the configuration edits made
	greatest  uint8 // index of the greatest epoch activated so far
}

func (p *actor) clone() *actor {
	return &actor{l: cloneLedger(p.l), plane: slices.Clone(p.plane), written: p.written}
}

// encoder writes a state in canonical form: two states with the same bytes have the same future
// behaviour. It omits whatever no protocol rule reads:
//
//   - Time: timestamps are written relative to the clock of their process, and all ages beyond the
//     longest wait are written as one value.
//   - Sequence numbers: rules only compare them for order and equality, and the only new one is the
//     successor of the newest. So each is written as its rank among the numbers of its incarnation
//     that occur anywhere in the state. The publish log entry of a row that no node has received or
//     can still receive is omitted.
//   - Scratch space, caches, and values that every publication recomputes before use.
type encoder struct {
	w   *smallWorld
	s   *worldState
	buf []byte
	// used[i][inc] has bit q set if row q of that incarnation of node i occurs anywhere in the
	// state. heard has the bit set if another node acknowledges that row or may do so later.
	used, heard [maxNodes][maxIncarnations]uint64
}

// key is the hash that identifies a state.
type key [16]byte

func (x *encoder) key(w *smallWorld, s *worldState) key {
	x.encode(w, s)
	sum := sha256.Sum256(x.buf)
	return key(sum[:16])
}

func (x *encoder) encode(w *smallWorld, s *worldState) {
	x.w = w
	x.s = s
	x.buf = x.buf[:0]
	x.used, x.heard = [maxNodes][maxIncarnations]uint64{}, [maxNodes][maxIncarnations]uint64{}
	x.markAll()
	x.byte(uint8(s.crashes), s.edited, s.greatest)
	for i := range w.nodes {
		x.byte(s.incarnations[i], s.continued[i])
		x.flag(s.continuable[i])
		p := s.actors[i]
		x.flag(p != nil)
		if p != nil {
			x.actor(i, p)
		}
		if w.disks[i] && (p == nil || s.crashes > 0) { // otherwise the disk is never read again
			x.stored(s.disk[i])
			x.flag(p != nil && p.written != p.l.StoredVersion())
		}
		for j := range w.nodes {
			for _, r := range s.mail[i][j] {
				x.row(r)
			}
		}
	}
}

// markAll marks the sequence numbers that occur anywhere in the state.
func (x *encoder) markAll() {
	for i := range x.w.nodes {
		for j := range x.w.nodes {
			for _, r := range x.s.mail[i][j] {
				x.markRow(r)
			}
		}
		p := x.s.actors[i]
		if p == nil {
			continue
		}
		l, in := p.l, mirrorsOf(p.l)
		x.mark(l.cfg.Self, in.table.inc, in.table.seq)
		x.mark(l.cfg.Self, in.table.inc, in.table.seq+1)
		x.markRow(l.last)
		for k := range NodeID(l.peers.Len()) {
			x.markRow(l.PeerRow(k))
			x.markRow(l.WholeRow(k))
		}
		for _, b := range in.books {
			for _, c := range b.caps {
				x.mark(l.cfg.Self, in.table.inc, c.Seq)
			}
			for j := range b.out {
				for _, e := range b.out[j] {
					x.mark(l.cfg.Self, in.table.inc, e.seq)
					x.mark(NodeID(j), e.borrowerInc, e.borrowerSeq)
				}
			}
		}
	}
}

func (x *encoder) mark(node NodeID, inc, seq uint64) { x.used[node][inc] |= 1 << seq }

// markRow records the sequence numbers that occur in row r in x.used. It also records in x.heard
// the sequence number of r itself, which receivers will acknowledge, and the numbers that r
// acknowledges.
func (x *encoder) markRow(r *Row) {
	if r == nil {
		return
	}
	x.mark(r.Node, r.Inc, r.Seq)
	x.heard[r.Node][r.Inc] |= 1 << r.Seq
	for k, h := range r.Heard {
		x.markHeard(NodeID(k), h)
	}
	if r.Only != nil {
		x.markHeard(r.Only.Of, r.Only.Heard)
	}
	for i := range r.Sections {
		for _, c := range r.Sections[i].Caps {
			x.mark(r.Node, r.Inc, c.Seq)
		}
	}
}

func (x *encoder) markHeard(k NodeID, h Heard) {
	x.mark(k, h.Inc, h.Seq)
	x.heard[k][h.Inc] |= 1 << h.Seq
}

func (x *encoder) byte(v ...byte)        { x.buf = append(x.buf, v...) }
func (x *encoder) num(v uint64)          { x.buf = binary.AppendUvarint(x.buf, v) }
func (x *encoder) rate(r allocator.Rate) { x.num(uint64(r)) }

func (x *encoder) flag(v bool) {
	if v {
		x.byte(1)
	} else {
		x.byte(0)
	}
}

// seq writes the rank of a sequence number; 0 stays 0.
func (x *encoder) seq(node NodeID, inc, seq uint64) {
	if seq == 0 {
		x.byte(0)
		return
	}
	x.byte(byte(1 + bits.OnesCount64(x.used[node][inc]&^1&(1<<seq-1))))
}

// age writes the time since at, limited to maximum.
func (x *encoder) age(now, at, maximum int64) { x.num(uint64(min(now-at, maximum))) }

// left writes the time remaining until end, or 0 if end has passed.
func (x *encoder) left(now, end int64) {
	if end == math.MaxInt64 {
		now = 0 // it never ends, so the remaining time is constant
	}
	x.num(uint64(max(end-now, 0)))
}

func (x *encoder) epoch(id EpochID) { x.byte(x.w.index(id)) }

func (x *encoder) set(s model.Set) {
	var m byte
	for k, in := range s {
		if in {
			m |= 1 << k
		}
	}
	x.byte(m)
}

func (x *encoder) ids(list []NodeID) {
	x.byte(byte(len(list)))
	for _, id := range list {
		x.byte(byte(id))
	}
}

func (x *encoder) actor(i int, p *actor) {
	l, in, now := p.l, mirrorsOf(p.l), x.w.clock(i, x.s.t)
	x.byte(byte(in.table.inc), byte(in.incarnation.highest))
	x.seq(l.cfg.Self, in.table.inc, in.table.seq)
	x.flag(in.incarnation.superseded)
	x.flag(in.incarnation.former != nil)
	if in.incarnation.former != nil {
		x.byte(byte(in.incarnation.former.Incarnation))
	}
	for k := range in.table.peers {
		q, row, whole := &in.table.peers[k], l.PeerRow(NodeID(k)), l.WholeRow(NodeID(k))
		x.row(row)
		x.flag(whole == row)
		if whole != row {
			x.row(whole)
		}
		x.byte(byte(q.floor))
		if row != nil {
			x.age(now, q.at, x.w.longest)
		}
	}
	longest := x.w.longest
	if in.voter.nodes != nil {
		longest *= 2 // a peer's acknowledgement counts for two terms
	}
	for _, e := range in.table.log.entries {
		if x.heard[l.cfg.Self][in.table.inc]>>e.seq&1 == 1 && now-e.at < longest {
			x.seq(l.cfg.Self, in.table.inc, e.seq)
			x.age(now, e.at, longest)
		}
	}
	x.byte(255)
	if l.last != nil {
		x.heards(l.last.Heard)
	}
	for _, b := range in.books {
		x.book(now, l, b)
	}
	x.standing(now, l)
	x.takeover(now, l)
	for _, st := range p.plane {
		if now < st.Until {
			x.left(now, st.Until)
			x.rate(st.Rate)
		}
	}
	x.byte(255)
}

// standing encodes the state that concerns epochs and the node's own incarnation.
func (x *encoder) standing(now int64, l *Ledger) {
	in := mirrorsOf(l)
	x.byte(byte(len(in.books)), byte(in.listed))
	x.epoch(in.chain.cur.ID)
	x.epoch(l.Active())
	x.flag(in.chain.strayed)
	x.flag(in.chain.replaceable)
	x.flag(in.chain.otherRoster)
	x.pending(in.chain.steady)
	x.flag(in.withheld)
	x.flag(in.chain.acked)
	if len(l.epoch.Forced) > 0 && !l.chain.IsActive() {
		x.age(now, in.chain.adoptedAt, x.w.longest)
	}
	x.set(in.chain.wait)
	x.flag(in.incarnation.proved)
	x.flag(in.incarnation.recovering)
	x.flag(in.incarnation.quarantine)
	x.num(uint64(in.incarnation.quarantineTerm))
	x.flag(in.incarnation.quick)
	if in.incarnation.quick {
		x.age(now, in.incarnation.startedAt, x.w.longest)
	}
	if in.incarnation.quarantine {
		x.age(now, in.incarnation.startedAt, x.w.longest)
		if m := in.incarnation.former; m != nil {
			x.set(m.LentTo)
		}
		x.flag(in.incarnation.shortQuarantine)
		x.flag(l.Unconfirmed())
	}
	x.set(in.disk.lent)
	x.set(in.disk.saved)
	x.set(in.table.distrusted)
	x.flag(in.frozen)
	x.flag(in.disk.failing)
}

func (x *encoder) pending(p *Pending) {
	x.flag(p != nil)
	if p != nil {
		x.byte(byte(len(p.Retuned)), byte(len(p.Resized)), byte(len(p.Least))) // a world has one budget
		for _, least := range p.Least {
			x.rate(least.Limit)
			for i := range least.Base {
				x.rate(least.Base[i])
				x.rate(least.Soft[i])
			}
		}
	}
}

func (x *encoder) book(now int64, l *Ledger, b *bookMirror) {
	inc := l.Incarnation()
	x.byte(byte(b.index + 1))
	x.rate(b.ceiling)
	x.rate(b.withheld)
	x.rate(b.fraction.Base)
	x.rate(b.fraction.Limit)
	for k := range b.in {
		if in := &b.in[k]; in.amount > 0 && now < in.end {
			x.rate(in.amount)
			x.left(now, in.end)
		} else {
			x.byte(0) // an expired loan is encoded as no loan
		}
		x.seq(l.cfg.Self, inc, b.caps[k].Seq)
		x.rate(b.caps[k].Amount)
	}
	for j := range b.out {
		ended := false
		for _, e := range b.out[j] {
			if e.end <= now {
				ended = true // an expired loan has no effect, but is still listed
				continue
			}
			x.seq(l.cfg.Self, inc, e.seq)
			x.byte(byte(e.borrowerInc))
			x.seq(NodeID(j), e.borrowerInc, e.borrowerSeq)
			x.rate(e.amount)
			x.left(now, e.end)
		}
		x.byte(255)
		x.flag(ended)
	}
	x.byte(byte(len(b.loans)))
	for _, o := range b.loans {
		x.byte(byte(o.To))
		x.rate(o.Amount)
	}
}
