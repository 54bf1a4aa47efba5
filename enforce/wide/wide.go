// Package wide multiplies and divides integers whose product needs 128 bits.
package wide

import "math/bits"

// MulDiv returns a*b/c rounded down, or most if that is less or c is 0. No argument may be
// negative.
func MulDiv(a, b, c, most int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return most
	}
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, uint64(most)))
}
