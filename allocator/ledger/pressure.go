package ledger

// MaxPressures is the maximum number of Pressure entries in a row. It is limited because every
// packet that encodes the row carries all entries, and should still fit in a datagram.
const MaxPressures = 48

// SetPressure sets the additional load information that this node gossips for budget p.Section.
// p.Repeats is not copied, so the caller must not modify it afterwards.
func (l *Ledger) SetPressure(p Pressure) { l.book(p.Section).Pressure = p }

// pressures collects each budget's additional load information (Pressure) for the next gossip row.
func (l *Ledger) pressures() (out []Pressure) {
	for i, b := range l.books.Listed() {
		if p := b.Pressure; !p.None() && !l.books.Frozen() && len(out) < MaxPressures {
			p.Section = i
			out = append(out, p)
		}
	}
	return out
}

// PressureAt is the pressure of the node at a roster position.
type PressureAt struct {
	Position int
	Pressure
}
