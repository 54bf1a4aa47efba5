package node

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/core/share"
)

// watchdog puts the static share in force when the loop stalls.
//
// The schedule alone takes a stalled node down to its base less its loans out. The
// watchdog restores the lent part once the last loan has ended (rule "fallback-waits").
// The loop may resume at any moment: see [share.Plane.TakeOver].
type watchdog struct {
	stallMax time.Duration
	last     atomic.Int64 // lease clock at the loop's last turn
	stalls   atomic.Uint64
	stalled  atomic.Bool
}

// beat records a turn of the loop and returns the length of the stall that it ends, if
// any. It counts stalls that check missed because the whole process was paused.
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

// sinceLastBeat returns for how long the loop has stood still.
func (w *watchdog) sinceLastBeat(now int64) time.Duration { return time.Duration(now - w.last.Load()) }

// untilNextCheck returns the time until check may find a stall, or should act on one again.
func (w *watchdog) untilNextCheck(now int64) time.Duration {
	const again = 250 * time.Millisecond
	return max(w.stallMax-w.sinceLastBeat(now), again)
}

// check looks once and acts on the planes in force if the loop stalls. It
// returns true when it found a new stall.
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
