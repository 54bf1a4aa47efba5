package wire

import (
	"encoding/binary"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// history is the state for encoding deltas. For each field of each budget's section, it records the
// row of this node in which the field last changed.
type history struct {
	last    *ledger.Row
	seq     uint64       // of last
	first   uint64       // seq of the first row of this incarnation and epoch
	changed []changeSeqs // by section
	seqs    []uint64     // sequence numbers of the rows before last, ascending; a delta can be based on any of them
}

// changeSeqs holds, for each field of one budget's section, the sequence number of the gossip row
// in which that field last changed.
type changeSeqs struct{ ceiling, demand, loans, caps uint64 }

// historyMax is how many rows back a delta's base row may be, which is about 12 s at the default
// tick. A peer that has missed more rows than that requests the current row from the publisher.
const historyMax = 64

// continuesWith reports whether r is a later row of the same series as the last one, or that very row again.
func (h *history) continuesWith(r *ledger.Row) bool {
	last := h.last
	if last == nil {
		return false
	}
	sameSeries := last.Node == r.Node && last.Inc == r.Inc && last.Epoch == r.Epoch && len(last.Sections) == len(r.Sections)
	isRepeated := r.Seq == h.seq && last == r
	return sameSeries && (r.Seq > h.seq || isRepeated)
}

// note records this node's next row. A row of another incarnation or epoch, or one that is out of
// order, resets the history.
func (h *history) note(r *ledger.Row) {
	switch {
	case !h.continuesWith(r):
		h.restart(r)
		return
	case r.Seq == h.seq:
		return
	}
	for i := range r.Sections {
		h.changed[i].note(&h.last.Sections[i], &r.Sections[i], r.Seq)
	}
	if len(h.seqs) == historyMax {
		h.seqs = h.seqs[:copy(h.seqs, h.seqs[1:])]
	}
	h.seqs = append(h.seqs, h.seq)
	h.last, h.seq = r, r.Seq
}

func (h *history) restart(r *ledger.Row) {
	h.last = r
	h.seq = r.Seq
	h.first = r.Seq
	h.seqs = h.seqs[:0]
	h.changed = slices.Grow(h.changed[:0], len(r.Sections))[:len(r.Sections)]
	for i := range h.changed {
		h.changed[i] = changeSeqs{r.Seq, r.Seq, r.Seq, r.Seq}
	}
}

func (s *changeSeqs) note(was, is *ledger.Section, seq uint64) {
	if was.Ceiling != is.Ceiling {
		s.ceiling = seq
	}
	if !slices.Equal(was.Demand, is.Demand) {
		s.demand = seq
	}
	if !slices.Equal(was.Loans, is.Loans) {
		s.loans = seq
	}
	if !slices.Equal(was.Caps, is.Caps) {
		s.caps = seq
	}
}

// since returns a bit mask of the section's fields that changed after the row with sequence number
// base.
func (s *changeSeqs) since(base uint64) (mask uint64) {
	if s.ceiling > base {
		mask |= changedCeiling
	}
	if s.demand > base {
		mask |= changedDemand
	}
	if s.loans > base {
		mask |= changedLoans
	}
	if s.caps > base {
		mask |= changedCaps
	}
	return mask
}

// Bits of the mask of a changed section.
const (
	changedCeiling = 1 << iota
	changedDemand
	changedLoans
	changedCaps
	maskSize
)

// putChanges encodes the body of a delta: the fields of each budget that changed after the row with
// sequence number base.
func (e *Encoder) putChanges(r *ledger.Row, n *refTable, self int, base uint64) error {
	e.sections, e.base = e.sections[:0], r.Seq-base
	last := -1
	for i := range e.history.changed {
		mask := e.history.changed[i].since(base)
		if mask == 0 {
			continue
		}
		e.sections = binary.AppendUvarint(e.sections, uint64(i-last-1)*maskSize+mask)
		last = i
		if err := e.putParts(r, n, self, &r.Sections[i], mask); err != nil {
			return err
		}
	}
	return nil
}

// tryFullRow tries to encode r with all its sections, and reports whether the packet fits in a
// datagram. If the row is certainly too large, it returns false without encoding it. If there is no
// earlier row on which to base a delta, it encodes the row whatever its size, and returns true.
func (e *Encoder) tryFullRow(r *ledger.Row, n *refTable, self int, digest uint64) (fits bool, err error) {
	alone := len(e.history.seqs) == 0
	minimum := len(e.heard)
	for i := range r.Sections {
		minimum += 2 + len(r.Sections[i].Demand)
	}
	if minimum > MaxPacket && !alone {
		return false, nil
	}
	if err := e.putSections(r, n, self); err != nil {
		return false, err
	}
	e.writeRow(r, self, digest, false)
	return alone || e.buf.Len() <= MaxPacket, nil
}

// oldestBase encodes r as a delta from the oldest earlier row that keeps the packet within e.limit.
// write encodes the packet and returns its size. A newer base row never gives a larger packet, so
// oldestBase uses binary search.
func (e *Encoder) oldestBase(r *ledger.Row, n *refTable, self int, write func() int) error {
	low, high := 0, len(e.history.seqs)-1 // falls back to the newest base if none fits
	for {
		at := (low + high) / 2
		if err := e.putChanges(r, n, self, e.history.seqs[at]); err != nil {
			return err
		}
		fits := write() <= e.limit
		switch {
		case low == high:
			return nil
		case fits:
			high = at
		default:
			low = at + 1
		}
	}
}

// Repair encodes this node's newest row for a peer that has requested it. inc and have are the
// incarnation and sequence number of the newest row that the peer has from this node. The result is
// a delta from that row if possible, and otherwise the full row. It is nil if no row was encoded
// yet or the peer is up to date.
//
// The packet is valid until the next call. If it is over MaxPacket, send it by stream. The caller
// limits how often it responds.
func (e *Encoder) Repair(ep *ledger.Epoch, inc, have uint64) ([]byte, error) {
	h := &e.history
	r := h.last
	if r == nil || ep == nil || r.Epoch != ep.ID {
		return nil, nil
	}
	if isUpToDate := inc == r.Inc && have >= r.Seq; isUpToDate {
		return nil, nil
	}
	if inc != r.Inc || have < h.first {
		return e.Whole(r, ep)
	}
	n, self, err := e.prepare(r, ep)
	if err != nil {
		return nil, err
	}
	if err := e.putChanges(r, n, self, have); err != nil {
		return nil, err
	}
	return e.writeLong(r, self, false)
}

// copied is the row from which [Encoder.Copy] makes per-peer copies.
type copied struct {
	row   *ledger.Row
	names *refTable
	self  int
}

// StartCopies prepares r, published under epoch ep, for [Encoder.Copy]. It returns the same errors
// as Row. No other method may be called until the last copy is made.
func (e *Encoder) StartCopies(r *ledger.Row, ep *ledger.Epoch) error {
	n, self, err := e.prepare(r, ep)
	if err != nil {
		return err
	}
	e.history.note(r)
	e.copied = copied{r, n, self}
	if err := e.putSections(r, n, self); err != nil {
		return err
	}
	if len(e.Copy(r.Node)) > MaxPacket && len(e.history.seqs) > 0 {
		return e.oldestBase(r, n, self, func() int { return len(e.Copy(r.Node)) })
	}
	return nil
}

// Copy returns the row passed to StartCopies, encoded for one peer: it carries only the
// acknowledgement of that peer's rows. The packet is valid until the next call. If it is over
// MaxPacket, send it by stream. The result is nil for a peer that is a member of neither the row's
// config epoch nor its parent; send such a peer the ordinary row.
func (e *Encoder) Copy(to ledger.NodeID) []byte {
	r, ref := e.copied.row, e.copied.names.ref(to)
	if ref < 0 {
		return nil
	}
	tail := max(3, e.tailFields(r)-2) // a copy has no vector field and no heard field
	e.startRow(r, e.copied.self, KindCopy, copyFields+tail)
	e.uint(e.base)
	e.uint(uint64(ref))
	h := ledger.Heard{}
	if int(to) < len(r.Heard) {
		h = r.Heard[to]
	}
	e.uint(h.Inc)
	e.uint(heardCode(r.Seq, h))
	e.writeTail(r, tail)
	return e.buf.Bytes()
}
