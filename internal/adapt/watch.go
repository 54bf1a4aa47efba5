package adapt

import (
	"sync/atomic"
	"time"
)

const (
	// A watch judges watchStep at a time, and needs watchThrottles that are over watchAbove of
	// all requests. What it found lasts for watchLasts.
	watchStep, watchLasts      = 5 * time.Second, time.Minute
	watchThrottles, watchAbove = 5, 5 * percent
)

// throttleWatch notices that an origin throttles what a budget without adaptation admits. A request that
// is served costs it nothing. The zero value is ready. Only Throttled may be called concurrently.
type throttleWatch struct {
	throttled, units atomic.Int64

	started         bool
	from, admitted  int64 // when the open step began, and the count then
	since, until, p int64
}

// Throttled counts a request whose verdict was [Throttled], and the units that it had paid.
func (w *throttleWatch) Throttled(units int64) {
	w.throttled.Add(1)
	w.units.Add(units)
}

// Tick is told how many units this node has admitted so far. It returns the fraction that the
// origin has lately throttled and since when, or 0 if that is not worth an alarm.
func (w *throttleWatch) Tick(now, admitted int64) (fraction, since int64) {
	if !w.started || admitted < w.admitted {
		w.started, w.from, w.admitted = true, now, admitted
	}
	// At a low rate a step goes on until it has enough to judge.
	if age := time.Duration(now - w.from); age >= watchLasts || age >= watchStep && (w.throttled.Load() == 0 || w.throttled.Load() >= watchThrottles) {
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
