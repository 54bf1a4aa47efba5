package wire

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// base reads the field that says which earlier row a delta builds on (its base). The field holds
// seq minus that row's sequence number, or 0 for no base, which is an error if needed is set.
func (r *reader) base(seq uint64, needed bool) uint64 {
	base := r.uint(MaxValue, "base")
	if base == 0 && needed || base >= max(seq, 1) {
		r.fail(ReasonRange, "base")
	}
	return base
}

// copyFrame holds the additional fields of a gossip row that was encoded for a single recipient
// (KindCopy).
type copyFrame struct {
	of        int // the recipient's index in the packet's list of nodes
	inc, code uint64
}

func (r *reader) copyFrame() copyFrame {
	return copyFrame{of: int(r.uint(MaxRefs-1, "of")), inc: r.uint(1<<64-1, "life"), code: r.uint(1<<64-1, "heard")}
}

// only fills row.Only for a gossip row that was encoded for a single recipient. Such a row
// acknowledges only that recipient's rows.
func (d *Decoder) only(row *ledger.Row, f *copyFrame) error {
	if f.of >= len(d.ids) {
		return malformed(ReasonMismatch, "of")
	}
	h, ok := heardOf(row.Seq, f.inc, f.code)
	if !ok {
		return malformed(ReasonRange, "heard")
	}
	row.Only = &ledger.Entry{Of: d.ids[f.of], Heard: h}
	return nil
}

// changes rebuilds row.Sections by applying a delta to the publisher's newest merged row. It
// allocates only for the changed parts, and one slice of section headers if any section differs. Often
// none does, because a delta repeats earlier changes.
func (d *Decoder) changes(row *ledger.Row, f *rowFrame) error {
	base, err := d.baseOf(row, f)
	if err != nil {
		return err
	}
	row.Sections = base.Sections
	shared := true
	r := &reader{b: f.sections}
	for at := -1; r.left() > 0; {
		step := r.varint(MaxSections*maskSize, "sections")
		at += 1 + int(step/maskSize)
		mask := step % maskSize
		if mask == 0 || at >= len(row.Sections) {
			r.fail(ReasonRange, "sections")
		}
		if err := r.err(); err != nil {
			return err
		}
		s := row.Sections[at]
		d.change(r, &s, mask, row.Seq, f.Ref)
		if r.why != ReasonNone {
			return r.err()
		}
		if equalSections(&s, &row.Sections[at]) {
			continue
		}
		if shared {
			row.Sections = slices.Clone(row.Sections)
			shared = false
		}
		row.Sections[at] = s
	}
	return nil
}

func equalSections(a, b *ledger.Section) bool {
	return a.Ceiling == b.Ceiling && slices.Equal(a.Demand, b.Demand) && slices.Equal(a.Loans, b.Loans) && slices.Equal(a.Caps, b.Caps)
}

// mergedOf returns the newest gossip row that this node has applied from the publisher of row, or
// nil if there is none.
func (d *Decoder) mergedOf(row *ledger.Row) *ledger.Row {
	if d.merged == nil || int(row.Node) >= d.dir.Len() {
		return nil
	}
	return d.merged(row.Node)
}

// stale reports whether this row or a newer one was merged already. Most rows arrive again
// by relay or push/pull.
func (d *Decoder) stale(row *ledger.Row) bool {
	m := d.mergedOf(row)
	return m != nil && m.Inc == row.Inc && m.Seq >= row.Seq
}

// baseOf returns the row to which a delta can be applied, which is the publisher's newest merged
// row. That row must have the delta's incarnation and config epoch, and must be at least as new as
// the base row that the delta names. Otherwise baseOf returns an error.
func (d *Decoder) baseOf(row *ledger.Row, f *rowFrame) (*ledger.Row, error) {
	m := d.mergedOf(row)
	lost := &LostBaseError{Node: row.Node, Inc: row.Inc, Base: row.Seq - f.base, Seq: row.Seq}
	switch {
	// The publisher is not in the directory, and a rejected row does not add it, so it has no ID.
	case int(row.Node) >= d.dir.Len():
		lost.Node = -1
		return nil, lost
	case m == nil || m.Inc < row.Inc:
		return nil, lost
	case m.Inc > row.Inc:
		return nil, StaleError{}
	case m.Epoch != row.Epoch: // a delta cannot be applied across epochs, because each epoch orders the sections differently
		return nil, lost
	case m.Seq < lost.Base:
		lost.Have = m.Seq
		return nil, lost
	}
	return m, nil
}

func (d *Decoder) change(r *reader, s *ledger.Section, mask, seq uint64, self int) {
	if mask&changedCeiling != 0 {
		s.Ceiling = r.rate("ceiling")
	}
	if mask&changedDemand != 0 {
		k := len(s.Demand)
		s.Demand = make([]allocator.Rate, k)
		for i := range s.Demand {
			s.Demand[i] = r.demand()
		}
	}
	if mask&changedLoans != 0 {
		s.Loans = d.loans(r, self, 0)
	}
	if mask&changedCaps != 0 {
		s.Caps = d.caps(r, seq, self, 0)
	}
}
