package ledger

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
)

// Pressure is what a node reports about one budget beyond its demand. It only advises the
// allocation and has no effect on safety.
type Pressure struct {
	// Section is the budget's place in the row.
	Section int
	// Repeats is the second, lower demand per class, in steps of DemandGrain; nil
	// for none.
	Repeats []allocator.Rate
	// Tenants has bit k set while a tenant of class k wants more than its part.
	Tenants uint64
	// Refusing says that the node has just refused a request of a slow budget.
	Refusing bool
}

// MaxPressures is for how many budgets a row reports pressure. Every packet carries
// all of it, and should still fit in a datagram.
const MaxPressures = 48

// None reports whether there is nothing to say.
func (p Pressure) None() bool { return p.Repeats == nil && p.Tenants == 0 && !p.Refusing }

// Equal reports whether both say the same.
func (p Pressure) Equal(o Pressure) bool {
	return p.Section == o.Section && p.Tenants == o.Tenants && p.Refusing == o.Refusing && slices.Equal(p.Repeats, o.Repeats)
}

// SetPressure sets what the next rows say of budget p.Section. Rows share
// p.Repeats, so the caller must not change it afterwards.
func (l *Ledger) SetPressure(p Pressure) { l.book(p.Section).Pressure = loanbook.Pressure(p) }

// pressures lists the pressure for the next row.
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
