package evaluation

import (
	"math"
	"math/bits"

	"github.com/subak-io/subak/allocator"
)

// Total is a sum of rates over cycles, exact for any number of them.
type Total struct{ hi, lo uint64 }

// Add adds a rate, 0 or more.
func (t *Total) Add(r allocator.Rate) {
	var carry uint64
	t.lo, carry = bits.Add64(t.lo, uint64(r), 0)
	t.hi += carry
}

// Float is the sum in units.
func (t Total) Float() float64 {
	return (math.Ldexp(float64(t.hi), 64) + float64(t.lo)) / float64(allocator.Unit)
}

// Percent returns t as a percentage of whole, or 100 if whole is 0.
func (t Total) Percent(whole Total) float64 {
	if whole == (Total{}) {
		return 100
	}
	return 100 * t.Float() / whole.Float()
}
