package evaluation

import (
	"math"
	"math/bits"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
)

// muldiv is a*b/c rounded down, for a, b >= 0, c > 0 and a quotient that fits.
func muldiv[A, B, C ~int64](a A, b B, c C) int64 {
	return wide.MulDiv(int64(a), int64(b), int64(c), math.MaxInt64)
}

// apportion splits total over dst in proportion to weights. Each part is rounded up or down so
// that they add up to exactly total. If all weights are 0, all parts are 0.
func apportion[T, W ~int64](dst []T, weights []W, total T) {
	var sum W
	for _, w := range weights {
		sum += w
	}
	clear(dst)
	if sum <= 0 {
		return
	}
	var upTo W
	var given T
	for i, w := range weights {
		upTo += w
		next := T(muldiv(total, upTo, sum))
		dst[i] = next - given
		given = next
	}
}

func sumOf(rates []allocator.Rate) (sum allocator.Rate) {
	for _, r := range rates {
		sum += r
	}
	return sum
}

// addTo adds more to dst, element by element.
func addTo(dst, more []allocator.Rate) {
	for i, r := range more {
		dst[i] += r
	}
}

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
