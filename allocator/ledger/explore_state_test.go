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

// Bounds of a small world. They size arrays, so that a state is one flat value.
const (
	maxNodes        = 3
	maxIncarnations = 8  // incarnations of one name are 1 to maxIncarnations-1
	mailKept        = 2  // rows on their way from one node to another
	maxPathSeq      = 62 // sequence numbers fit a 64-bit mask with the next one
)

// actor is one live process: the ledger and what its shell holds. An actor that
// is part of a state never changes again; a move works on a clone, so that states
// share the actors which a move left alone.
type actor struct {
	l       *Ledger
	plane   []Step // what the data plane enforces, by the process's own clock
	written uint64 // StoredVersion of what is on disk
}

// worldState is one state of a small world: every process, every row that may still
// arrive, every disk.
type worldState struct {
	t      int64 // real time in steps
	actors [maxNodes]*actor
	// mail[i][j] are the rows from i that j may yet get, oldest first. Delivery
	// does not remove a row (it may come twice); a row that is never delivered is
	// lost.
	mail [maxNodes][maxNodes][mailKept]*Row
	disk [maxNodes]*Stored
	// incarnations is how many incarnations each name has used.
	incarnations [maxNodes]uint8
	crashes      int8  // still allowed
	edited       uint8 // set of the edits made
	greatest     uint8 // index of the greatest epoch activated so far
}

func (p *actor) clone() *actor {
	return &actor{l: cloneLedger(p.l), plane: slices.Clone(p.plane), written: p.written}
}

// encoder writes a state in canonical form: two states with the same bytes behave
// alike for ever after. It leaves out what no rule looks at:
//
//   - Time: readings are written relative to the clock of their process, and
//     anything older than every wait counts as one age.
//   - Sequence numbers: rules only compare them for order and equality, and the
//     only new one is the successor of the newest. So each is written as its rank
//     among those of its life that are named anywhere in the state. A log entry
//     of a row that nobody has heard and nobody can hear any more is left out.
//   - Scratch, caches, and what every publication computes before use.
type encoder struct {
	w   *smallWorld
	s   *worldState
	buf []byte
	// used[i][inc] has bit q set if row q of that life is named somewhere, heard
	// if somebody else names it as heard (or may come to).
	used, heard [maxNodes][maxIncarnations]uint64
}

// key is the hash by which states are told apart.
type key [16]byte

func (x *encoder) key(w *smallWorld, s *worldState) key {
	x.encode(w, s)
	sum := sha256.Sum256(x.buf)
	return key(sum[:16])
}

func (x *encoder) encode(w *smallWorld, s *worldState) {
	x.w, x.s, x.buf = w, s, x.buf[:0]
	x.used, x.heard = [maxNodes][maxIncarnations]uint64{}, [maxNodes][maxIncarnations]uint64{}
	x.markAll()
	x.byte(uint8(s.crashes), s.edited, s.greatest)
	for i := range w.nodes {
		x.byte(s.incarnations[i])
		p := s.actors[i]
		x.flag(p != nil)
		if p != nil {
			x.actor(i, p)
		}
		if w.disks[i] && (p == nil || s.crashes > 0) { // else nobody reads it again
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

// markAll finds the sequence numbers that are named anywhere.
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

// markRow also notes what the row tells its readers to be heard: its own number,
// which they will repeat, and those it lists.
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

// age writes how long ago a reading was, up to most.
func (x *encoder) age(now, at, maximum int64) { x.num(uint64(min(now-at, maximum))) }

// left writes how long something still lasts, 0 if it is over.
func (x *encoder) left(now, end int64) {
	if end == math.MaxInt64 {
		now = 0 // permanently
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
		longest *= 2 // an echo counts for two terms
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

// standing is the part of the state that is about epochs and the own life.
func (x *encoder) standing(now int64, l *Ledger) {
	in := mirrorsOf(l)
	x.byte(byte(len(in.books)), byte(in.listed))
	x.epoch(EpochID(in.chain.cur.ID))
	x.epoch(l.Active())
	x.flag(in.chain.strayed)
	x.flag(in.chain.replaceable)
	x.flag(in.chain.acked)
	if len(l.epoch.Forced) > 0 && !l.chain.IsActive() {
		x.age(now, in.chain.adoptedAt, x.w.longest)
	}
	x.set(in.chain.wait)
	x.flag(in.incarnation.proved)
	x.flag(in.incarnation.recovering)
	x.flag(in.incarnation.quarantine)
	x.num(uint64(in.incarnation.quarantineTerm))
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
	x.flag(in.disk.held)
}

func (x *encoder) book(now int64, l *Ledger, b *bookMirror) {
	inc := l.Incarnation()
	x.byte(byte(b.index + 1))
	x.rate(b.ceiling)
	for k := range b.in {
		if in := &b.in[k]; in.amount > 0 && now < in.end {
			x.rate(in.amount)
			x.left(now, in.end)
		} else {
			x.byte(0) // a loan that ended is none
		}
		x.seq(l.cfg.Self, inc, b.caps[k].Seq)
		x.rate(b.caps[k].Amount)
	}
	for j := range b.out {
		ended := false
		for _, e := range b.out[j] {
			if e.end <= now {
				ended = true // it counts for nothing but is still listed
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
