package bound

import (
	"math"
	"math/bits"
)

// wide is an unsigned 128-bit number that saturates.
type wide struct{ hi, lo uint64 }

func (a wide) less(b wide) bool { return a.hi < b.hi || a.hi == b.hi && a.lo < b.lo }

func (a wide) plus(b wide) wide {
	lo, c := bits.Add64(a.lo, b.lo, 0)
	hi, c := bits.Add64(a.hi, b.hi, c)
	if c > 0 {
		return wide{math.MaxUint64, math.MaxUint64}
	}
	return wide{hi, lo}
}

// minus stops at zero.
func (a wide) minus(b wide) wide {
	if a.less(b) {
		return wide{}
	}
	lo, c := bits.Sub64(a.lo, b.lo, 0)
	hi, _ := bits.Sub64(a.hi, b.hi, c)
	return wide{hi, lo}
}

func (a wide) atLeast(b wide) wide {
	if a.less(b) {
		return b
	}
	return a
}

// whole returns micro-unit nanoseconds in whole units, rounded down.
func (a wide) whole() int64 {
	if a.hi >= microNs {
		return math.MaxInt64
	}
	q, _ := bits.Div64(a.hi, a.lo, microNs)
	return int64(min(q, math.MaxInt64))
}

// units returns micro-unit nanoseconds in whole units, rounded up.
func (a wide) units() int64 { return a.plus(wide{lo: microNs - 1}).whole() }
