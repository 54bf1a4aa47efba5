package queue

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

// The head of a line reports the most that each of its limits can admit from now on. The line is served
// in order, so a call that needs more than that before its deadline, together with the calls ahead of it,
// cannot make it. It is refused at once. Other lines and other nodes can only leave less for this one.

// Need is what a call is certain to pay to one limit.
type Need struct {
	Limit uint64 // the same for all calls that pay from one count
	Units int64
}

// Supply is an upper bound on what a limit admits from the time of a look on.
type Supply struct {
	Limit uint64
	// Units are there already. Step more come after First, and again after each Every. With Even they come
	// one by one instead: the first after First, which may be negative, and Step of them in each Every.
	Units, Step  int64
	First, Every time.Duration
	Even         bool
	// Cause is for the caller, who gets it back in a Shortfall.
	Cause uint8
}

// maxForecast bounds a forecast, far from overflow.
const maxForecast = int64(20 * 366 * 24 * time.Hour)

// until returns the least time in which the limit admits n units.
func (s *Supply) until(n int64) time.Duration {
	beyond := n - s.Units - 1
	switch {
	case beyond < 0:
		return 0
	case s.Even:
		return s.First + time.Duration(wide.MulDiv(beyond, int64(s.Every), s.Step, maxForecast))
	}
	return s.First + time.Duration(wide.MulDiv(beyond/s.Step, int64(s.Every), 1, maxForecast))
}

// Shortfall says why a call cannot be admitted in time.
type Shortfall struct {
	Limit uint64
	Cause uint8
	// Wait is the least time until that limit has admitted the calls ahead and this one.
	Wait time.Duration
}

// sweepEach spaces the checks of a whole line, by this much for each call in it.
const sweepEach = 20 * time.Microsecond

// forecast is the last report of a line's head, and what the line needs.
type forecast struct {
	supplies []Supply
	at       time.Time
	needed   needs // by all calls in the line
}

// needs is the sum of some calls' needs, by limit.
type needs map[uint64]int64

func (n needs) add(w *waiter, sign int64) {
	for _, need := range w.Needs {
		if n[need.Limit] += sign * need.Units; n[need.Limit] == 0 {
			delete(n, need.Limit)
		}
	}
}

// misses reports whether a call cannot be admitted in time behind others, and then notes why.
func (f *forecast) misses(w *waiter, ahead needs, now time.Time) bool {
	var worst Shortfall
	for i := range f.supplies {
		s, own := &f.supplies[i], int64(0)
		for _, need := range w.Needs {
			if need.Limit == s.Limit {
				own += need.Units
			}
		}
		if wait := s.until(ahead[s.Limit]+own) - now.Sub(f.at); own > 0 && wait > worst.Wait {
			worst = Shortfall{s.Limit, s.Cause, wait}
		}
	}
	if worst.Wait <= max(w.deadline.Sub(now), 0) {
		return false
	}
	w.shortfall = worst
	return true
}

// forecastLocked takes the report of a line's head, and removes the calls that cannot make it, which may
// include the head. If the line was checked too recently, it returns after how long the head should report again.
func (r *Room) forecastLocked(l *lane, supplies []Supply) (again time.Duration) {
	f, now := &l.forecast, time.Now()
	if f.supplies, f.at = supplies, now; len(supplies) == 0 {
		return 0
	}
	if again = l.sweepDue.Sub(now); again > 0 {
		return again
	}
	ahead := needs{}
	for e := l.calls.Front(); e != nil; {
		w := e.Value.(*waiter)
		if e = e.Next(); f.misses(w, ahead, now) {
			r.removeLocked(w)
			w.signal()
		} else {
			ahead.add(w, 1)
		}
	}
	l.sweepDue = now.Add(time.Duration(l.calls.Len()) * sweepEach)
	return 0
}
