package wire

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// Bits of the mask of one budget's pressure.
const (
	pressureRepeats = 1 << iota
	pressureTenants
	pressureRefusing
	pressureMaskSize
)

// putPressures encodes r.Pressures. The result is empty if the row has none.
func (e *Encoder) putPressures(r *ledger.Row) (err error) {
	b, last := e.pressure[:0], -1
	for _, p := range r.Pressures {
		if p.Section <= last || p.Section >= len(r.Sections) || p.None() {
			return malformed(ReasonRange, "pressure")
		}
		step := uint64(p.Section-last-1) * pressureMaskSize
		last = p.Section
		if p.Repeats != nil {
			step |= pressureRepeats
			if len(p.Repeats) != len(r.Sections[last].Demand) {
				return malformed(ReasonLength, "pressure")
			}
		}
		if p.Tenants != 0 {
			step |= pressureTenants
		}
		if p.Refusing {
			step |= pressureRefusing
		}
		if b, err = appendDemand(binary.AppendUvarint(b, step), p.Repeats); err != nil {
			return err
		}
		if p.Tenants != 0 {
			b = binary.AppendUvarint(b, p.Tenants)
		}
	}
	e.pressure = b
	return nil
}

// readPressures fills row.Pressures. row.Sections must be filled already.
func readPressures(row *ledger.Row, b []byte) error {
	r := reader{b: b}
	for at := -1; r.left() > 0 && r.why == ReasonNone; {
		step := r.varint(MaxSections*pressureMaskSize, "pressure")
		if at += 1 + int(step/pressureMaskSize); at >= len(row.Sections) {
			r.fail(ReasonRange, "pressure")
			break
		}
		p := ledger.Pressure{Section: at, Refusing: step&pressureRefusing != 0}
		if step&pressureRepeats != 0 {
			p.Repeats = make([]allocator.Rate, len(row.Sections[at].Demand))
			for k := range p.Repeats {
				p.Repeats[k] = r.demand()
			}
		}
		if step&pressureTenants != 0 {
			p.Tenants = r.varint(1<<64-1, "pressure")
		}
		if p.None() {
			r.fail(ReasonRange, "pressure")
		}
		row.Pressures = append(row.Pressures, p)
	}
	return r.err()
}
