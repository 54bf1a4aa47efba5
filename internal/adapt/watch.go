package adapt

import (
	"sync/atomic"
	"time"
)

const (
	// A throttleWatch evaluates intervals of watchStep. It raises an alarm if at least
	// watchThrottles requests, and more than the fraction watchAbove of all units, were throttled.
	// The alarm lasts for watchLasts.
	watchStep, watchLasts      = 5 * time.Second, time.Minute
	watchThrottles, watchAbove = 5, 5 * percent
)

// throttleWatch detects that an origin throttles requests of a budget without adapt. It adds no
// cost to served requests. The zero value is ready to use. Only Throttled may be called
// concurrently.
type throttleWatch struct {
	throttled, units atomic.Int64

	started         bool
	from, admitted  int64 // when the current interval began, and the count of admitted units at that time
	since, until, p int64
}

// Throttled counts a request whose verdict was [Throttled], and the units that it was charged.
func (w *throttleWatch) Throttled(units int64) {
	w.throttled.Add(1)
	w.units.Add(units)
}

// Restart discards what was counted, and ends the alarm.
func (w *throttleWatch) Restart() {
	w.throttled.Store(0)
	w.units.Store(0)
	w.started, w.until = false, 0
}

// Tick takes the total units that this node has admitted. It returns the fraction that the origin
// has recently throttled, and the time when throttling began. Both are 0 if the fraction is too
// small for an alarm.
func (w *throttleWatch) Tick(now, admitted int64) (fraction, since int64) {
	if !w.started || admitted < w.admitted {
		w.started = true
		w.from = now
		w.admitted = admitted
	}
	// At a low rate, the interval is extended until it has enough samples.
	if age := time.Duration(now - w.from); age >= watchLasts || age >= watchStep && w.isConclusive() {
		n, units := w.throttled.Swap(0), w.units.Swap(0)
		if p := ratio(units, max(units, admitted-w.admitted)); n >= watchThrottles && p > watchAbove {
			if w.p == 0 {
				w.since = w.from
			}
			w.p, w.until = p, now+int64(watchLasts)
		}
		w.from, w.admitted = now, admitted
	}
	if now >= w.until {
		w.p, w.since = 0, 0
	}
	return w.p, w.since
}

// isConclusive reports whether the current interval has no throttled request, or enough for an alarm.
func (w *throttleWatch) isConclusive() bool {
	return w.throttled.Load() == 0 || w.throttled.Load() >= watchThrottles
}
