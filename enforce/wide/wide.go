// Package wide multiplies and divides integers whose product needs 128 bits.
//
// Deprecated: Use Mul64 and Div64 of package math/bits.
package wide

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

// MulDiv returns a*b/c rounded down, capped at limit. It returns limit if c is 0. No argument may
// be negative.
func MulDiv(a, b, c, limit int64) int64 { return wide.MulDiv(a, b, c, limit) }

// Earned returns the whole units that accrue in d at a rate given in micro-units per second. A rate
// such as 5/min is rounded down when it is parsed, so a unit is counted if only that rounding would
// withhold it. exact reports that no fraction of a unit is left over.
func Earned(rate int64, d time.Duration) (units int64, exact bool) { return wide.Earned(rate, d) }
