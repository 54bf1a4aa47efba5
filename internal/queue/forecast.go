package queue

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

// The first call of each lane (a FIFO queue of calls with the same limits) reports, for each limit,
// an upper bound on future admissions. A lane is served in order. So if a call and the calls ahead
// of it need more units than that bound allows before the call's deadline, the call cannot be
// admitted in time and is refused immediately. Other lanes and other nodes can only reduce the
// available units, so ignoring them is safe.

// Need is the minimum number of units that a call will be charged by one limit.
type Need struct {
	Limit uint64 // identifies the limit; equal for all calls that are charged to the same counter
	Units int64
}

// Supply is an upper bound on the units that a limit will admit, from the time of an admission
// attempt onwards.
type Supply struct {
	Limit uint64
	// Units is the amount available now. The limit then gains Step units per interval Every.
	// Without Even, they arrive in batches of Step, the first batch after the duration First. With
	// Even, they arrive one at a time, the first unit after First, which may then be negative.
	Units, Step  int64
	First, Every time.Duration
	Even         bool
	// Cause is opaque to this package, and is returned to the caller in a Shortfall.
	Cause uint8
}

// maxForecast caps a forecast wait, far below overflow.
const maxForecast = int64(20 * 366 * 24 * time.Hour)

// Until returns the minimum time in which the limit admits n units.
func (s *Supply) Until(n int64) time.Duration {
	beyond := n - s.Units - 1
	switch {
	case beyond < 0:
		return 0
	case s.Even:
		return s.First + time.Duration(wide.MulDiv(beyond, int64(s.Every), s.Step, maxForecast))
	}
	return s.First + time.Duration(wide.MulDiv(beyond/s.Step, int64(s.Every), 1, maxForecast))
}

// Shortfall identifies the limit that prevents a call from being admitted before its deadline.
type Shortfall struct {
	Limit uint64
	Cause uint8
	// Wait is the minimum time until that limit has admitted this call and the calls ahead of it.
	Wait time.Duration
}

// SweepEach limits how often all calls of a lane are checked against their deadlines. The minimum
// interval between two checks is SweepEach times the number of calls in the lane.
const SweepEach = 20 * time.Microsecond

// forecast holds the upper bounds on future admissions that a lane's first call last reported, and
// the total units that the lane's calls need.
type forecast struct {
	supplies []Supply
	at       time.Time
	needed   needs // the sum over all calls in the lane
}

// needs is the total units that a set of calls will be charged, by limit.
type needs map[uint64]int64

func (n needs) add(w *waiter, sign int64) {
	for _, need := range w.Needs {
		if n[need.Limit] += sign * need.Units; n[need.Limit] == 0 {
			delete(n, need.Limit)
		}
	}
}

// misses reports whether w cannot be admitted before its deadline. ahead is the total need of the
// calls before w in its lane. If w misses its deadline, misses sets w.shortfall.
func (f *forecast) misses(w *waiter, ahead needs, now time.Time) bool {
	var worst Shortfall
	for i := range f.supplies {
		s, own := &f.supplies[i], int64(0)
		for _, need := range w.Needs {
			if need.Limit == s.Limit {
				own += need.Units
			}
		}
		if wait := s.Until(ahead[s.Limit]+own) - now.Sub(f.at); own > 0 && wait > worst.Wait {
			worst = Shortfall{s.Limit, s.Cause, wait}
		}
	}
	if worst.Wait <= max(w.deadline.Sub(now), 0) {
		return false
	}
	w.shortfall = worst
	return true
}

// forecastLocked stores the upper bounds on future admissions that a lane's first call reported. It
// then removes the calls that cannot be admitted in time, possibly including the first. If the
// lane's calls were checked too recently, it removes none, and returns the delay after which the
// first call should report again.
func (q *Queue) forecastLocked(l *lane, supplies []Supply) (again time.Duration) {
	f, now := &l.forecast, time.Now()
	f.supplies, f.at = supplies, now
	if len(supplies) == 0 {
		return 0
	}
	if again = l.sweepDue.Sub(now); again > 0 {
		return again
	}
	ahead := needs{}
	for e := l.calls.Front(); e != nil; {
		w := e.Value.(*waiter)
		e = e.Next()
		if f.misses(w, ahead, now) {
			q.removeLocked(w)
			w.signal()
		} else {
			ahead.add(w, 1)
		}
	}
	l.sweepDue = now.Add(time.Duration(l.calls.Len()) * SweepEach)
	return 0
}
