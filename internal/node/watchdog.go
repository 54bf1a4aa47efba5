package node

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/core/share"
)

// watchdog makes the node fall back to its static share (its base rate) when the main loop stalls.
//
// Without the watchdog, the limiter's schedule would leave a stalled node at its base rate minus
// the capacity that it has lent to peers. The watchdog restores the lent capacity once the last
// loan has expired (rule "fallback-waits"). The main loop may resume at any moment;
// [share.Plane.TakeOver] handles that race.
type watchdog struct {
	stallMax time.Duration
	last     atomic.Int64 // lease clock time of the loop's last iteration
	resumed  atomic.Int64 // and of the first one after the latest stall; 0 if there was none
	stalls   atomic.Uint64
	stalled  atomic.Bool

	// The latest stall that the disk did not cause, and its end on the lease clock. Only the main loop uses them.
	starved      time.Duration
	starvedUntil int64
}

// starvationShownFor is how long the status mentions a stall. Peers take less to accept the node again.
const starvationShownFor = 15 * time.Second

// recentStarvation returns the duration of a recent stall that the disk did not cause, or 0.
func (w *watchdog) recentStarvation(now int64) time.Duration {
	if now-w.starvedUntil > int64(starvationShownFor) {
		return 0
	}
	return w.starved
}

// beat records an iteration of the main loop. If the loop was stalled, beat returns the stall's
// duration. It also counts a stall that [watchdog.check] could not see because the entire process
// was paused.
func (w *watchdog) beat(now int64) (stall time.Duration) {
	if w.isStalled(now) {
		w.resumed.Store(now) // first, so that isRecovering sees either the stall or its end
	}
	last := w.last.Swap(now)
	seen := w.stalled.Swap(false)
	if last == 0 || now-last < w.stallMax.Nanoseconds() {
		return 0
	}
	if !seen {
		w.stalls.Add(1)
	}
	return time.Duration(now - last)
}

func (w *watchdog) isStalled(now int64) bool {
	return w.last.Load() != 0 && w.sinceLastBeat(now) >= w.stallMax
}

// recoveryTime is how long a node needs after a stall until its peers accept it again, and lend to it.
const recoveryTime = 2 * time.Second

// isRecovering reports whether the main loop is stalled, or has just resumed. Any goroutine may call it.
func (w *watchdog) isRecovering(now int64) bool {
	if w.isStalled(now) {
		return true
	}
	resumed := w.resumed.Load()
	return resumed != 0 && now-resumed < int64(recoveryTime)
}

// sinceLastBeat returns the time since the main loop's last iteration.
func (w *watchdog) sinceLastBeat(now int64) time.Duration { return time.Duration(now - w.last.Load()) }

// untilNextCheck returns the time until [watchdog.check] should run again, either to detect a new
// stall or to continue handling an ongoing one.
func (w *watchdog) untilNextCheck(now int64) time.Duration {
	const again = 250 * time.Millisecond
	return max(w.stallMax-w.sinceLastBeat(now), again)
}

// check makes the limiters of the given planes (one per budget) fall back to the node's static
// share if the main loop is stalled. It returns true only for the call that first detects a stall.
func (w *watchdog) check(now int64, planes []*share.Plane) (stall bool) {
	if w.sinceLastBeat(now) < w.stallMax {
		return false
	}
	stall = !w.stalled.Swap(true)
	if stall {
		w.stalls.Add(1)
	}
	for _, p := range planes {
		p.TakeOver(now, func() bool { return w.sinceLastBeat(now) >= w.stallMax })
	}
	return stall
}
