package demand

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// withheldLimits caps the rate that paused connections withhold, as a multiple of the budget's limit.
// Each connection estimates its rate from a few milliseconds. Without the cap, that noise would decide
// how two heavily flooded nodes divide a class, and the sum could far exceed what a node can receive.
const withheldLimits = 10

// withheld turns the rate of requests that paused connections hold back into arrivals, so that a
// paused flood has the demand of an unpaused one.
type withheld struct{ carry int64 } // micro-units

// take returns the whole units that a rate, in units per second, has withheld in the elapsed time.
func (w *withheld) take(perSecond int64, elapsed time.Duration, limit allocator.Rate) (units int64) {
	if perSecond <= 0 {
		return 0
	}
	const unit = int64(allocator.Unit)
	rate := min(perSecond, withheldLimits*int64(limit)/unit+1) * unit
	w.carry += sharedbucket.Amount(rate, min(max(elapsed, 0), time.Second))
	units = w.carry / unit
	w.carry = w.carry % unit
	return units
}
