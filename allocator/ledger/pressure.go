package ledger

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
)

// Pressure is additional information about one budget's load that a node reports with its demand.
// It only guides the allocation and has no effect on safety.
type Pressure struct {
	// Section is the budget's index in Row.Sections.
	Section int
	// Repeats is the demand of early retries per class, which has lower priority, in multiples of
	// DemandGrain. It is nil if there is none.
	Repeats []allocator.Rate
	// Tenants has bit k set while a tenant of class k demands more than its fair share.
	Tenants uint64
	// Refusing is set if the budget has a low rate and the node has just refused one of its
	// requests.
	Refusing bool
}

// MaxPressures is the maximum number of Pressure entries in a row. It is limited because every
// packet that encodes the row carries all entries, and should still fit in a datagram.
const MaxPressures = 48

// None reports whether p is empty.
func (p Pressure) None() bool { return p.Repeats == nil && p.Tenants == 0 && !p.Refusing }

// Equal reports whether p and o have the same content.
func (p Pressure) Equal(o Pressure) bool {
	return p.Section == o.Section && p.Tenants == o.Tenants && p.Refusing == o.Refusing && slices.Equal(p.Repeats, o.Repeats)
}

// SetPressure sets the additional load information that this node gossips for budget p.Section.
// p.Repeats is not copied, so the caller must not modify it afterwards.
func (l *Ledger) SetPressure(p Pressure) { l.book(p.Section).Pressure = loanbook.Pressure(p) }

// pressures collects each budget's additional load information (Pressure) for the next gossip row.
func (l *Ledger) pressures() (out []Pressure) {
	for i, b := range l.books.Listed() {
		if p := Pressure(b.Pressure); !p.None() && !l.books.Frozen() && len(out) < MaxPressures {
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
