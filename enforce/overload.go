package enforce

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// overloadAfter is how long the demand must exceed the supply. The burst of a page is shorter.
	overloadAfter = int64(time.Second)
	// overloadLingers bridges the dips of a flood's measured rate.
	overloadLingers = int64(2 * time.Second)
)

// overload is the period during which a class is overloaded. Only the control loop writes it.
type overload struct{ from, until atomic.Int64 }

// SetShortage implements sharedbucket.Buckets.
func (s *SharedBuckets) SetShortage(now int64, classes uint64) {
	for k := range s.overloads {
		o := &s.overloads[k]
		switch short, until := classes>>k&1 != 0, o.until.Load(); {
		case short == (until == math.MaxInt64):
		case short:
			if now >= until {
				o.from.Store(now + overloadAfter)
			}
			o.until.Store(math.MaxInt64)
		case now >= o.from.Load():
			o.until.Store(now + overloadLingers)
		default:
			o.until.Store(0)
		}
	}
}

// Overloaded reports whether the cluster's demand for a class lastingly exceeds what the class gets,
// wherever that demand arrives. It is false in shadow mode.
func (l *Limiter) Overloaded(now int64, class int) bool {
	return l.Has(class) && now < l.overloads[class].until.Load() && now >= l.overloads[class].from.Load() && !l.shadow
}
