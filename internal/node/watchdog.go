package node

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/core/share"
)

// watchdog falls back to the node's static share when the main loop stalls.
//
// By itself, the limiter's schedule reduces a stalled node to its base rate minus its loans to
// peers. The watchdog restores the lent part once the last loan has expired (rule
// "fallback-waits"). The loop may resume at any moment; see [share.Plane.TakeOver].
type watchdog struct {
	stallMax time.Duration
	last     atomic.Int64 // lease clock time of the loop's last iteration
	stalls   atomic.Uint64
	stalled  atomic.Bool
}

// beat records an iteration of the main loop. If that ends a stall, it returns the stall's
// duration. It also counts stalls that check missed because the entire process was paused.
func (w *watchdog) beat(now int64) (stall time.Duration) {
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

// sinceLastBeat returns the time since the main loop's last iteration.
func (w *watchdog) sinceLastBeat(now int64) time.Duration { return time.Duration(now - w.last.Load()) }

// untilNextCheck returns the time until check could detect a stall, or should act again on an
// ongoing one.
func (w *watchdog) untilNextCheck(now int64) time.Duration {
	const again = 250 * time.Millisecond
	return max(w.stallMax-w.sinceLastBeat(now), again)
}

// check takes over the given planes if the main loop is stalled. It returns true if the stall was
// not detected before.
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
