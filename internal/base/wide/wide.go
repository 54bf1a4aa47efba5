// Package wide multiplies and divides integers whose product needs 128 bits.
package wide

import (
	"math"
	"math/bits"
	"time"
)

// MulDiv returns a*b/c rounded down and capped at limit. It returns limit if c is 0. No argument
// may be negative.
func MulDiv(a, b, c, limit int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return limit
	}
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, uint64(limit)))
}

// Earned returns how many whole units accumulate during d at the given rate, in micro-units per
// second. A rate such as 5/min is rounded down when it is parsed, and would give slightly less than
// 5 units in a minute. Earned rounds up if the shortfall is within that rounding error. exact is
// true if no fraction of a unit is left over.
func Earned(rate int64, d time.Duration) (units int64, exact bool) {
	const perUnit = uint64(time.Second) * 1e6
	hi, lo := bits.Mul64(uint64(rate), uint64(d))
	if hi >= perUnit/2 {
		return math.MaxInt64, false
	}
	whole, rest := bits.Div64(hi, lo, perUnit)
	if rest > 0 && perUnit-rest < uint64(d) {
		return int64(whole) + 1, true
	}
	return int64(whole), rest == 0
}
