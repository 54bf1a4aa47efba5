package bound

import (
	"math"
	"math/bits"
)

// uint128 is an unsigned 128-bit integer with saturating arithmetic.
type uint128 struct{ hi, lo uint64 }

func (a uint128) less(b uint128) bool { return a.hi < b.hi || a.hi == b.hi && a.lo < b.lo }

func (a uint128) plus(b uint128) uint128 {
	lo, c := bits.Add64(a.lo, b.lo, 0)
	hi, c := bits.Add64(a.hi, b.hi, c)
	if c > 0 {
		return uint128{math.MaxUint64, math.MaxUint64}
	}
	return uint128{hi, lo}
}

// minus returns a-b, or zero if b is greater.
func (a uint128) minus(b uint128) uint128 {
	if a.less(b) {
		return uint128{}
	}
	lo, c := bits.Sub64(a.lo, b.lo, 0)
	hi, _ := bits.Sub64(a.hi, b.hi, c)
	return uint128{hi, lo}
}

func (a uint128) atLeast(b uint128) uint128 {
	if a.less(b) {
		return b
	}
	return a
}

// floorUnits converts micro-unit nanoseconds to whole units, rounded down.
func (a uint128) floorUnits() int64 {
	if a.hi >= microNs {
		return math.MaxInt64
	}
	q, _ := bits.Div64(a.hi, a.lo, microNs)
	return int64(min(q, math.MaxInt64))
}

// ceilUnits converts micro-unit nanoseconds to whole units, rounded up.
func (a uint128) ceilUnits() int64 { return a.plus(uint128{lo: microNs - 1}).floorUnits() }
