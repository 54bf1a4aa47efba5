package doors

import (
	"context"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
)

// A restarted node has no share until its peers have heard of it. A balancer without health
// checks sends it requests as soon as the port is open, and their clients would get 429 far below
// the limit. So a reverse proxy leaves its first connections in the kernel's queue for a moment.
// Other doors answer at once: their callers have short timeouts, and a fallback.
const (
	warmMax  = 1500 * time.Millisecond
	warmPoll = 10 * time.Millisecond
)

// warmed returns run, delayed until the node has a share and counts its keys, or warmMax is over.
func (ds *Doors) warmed(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		var waited time.Duration
		for ; !ds.isWarm(); waited += warmPoll {
			if waited >= warmMax || !pause(ctx, warmPoll) {
				return run(ctx)
			}
		}
		if len(ds.deps.Budgets()) > 0 {
			pause(ctx, waited) // buckets begin empty, and must pay for all that has queued up
		}
		return run(ctx)
	}
}

func (ds *Doors) isWarm() bool {
	budgets := ds.deps.Budgets()
	return (len(budgets) == 0 || hasShare(ds.deps.Now(), budgets)) && (ds.deps.CountsKeys == nil || ds.deps.CountsKeys())
}

func hasShare(now int64, budgets gate.Budgets) bool {
	for _, b := range budgets {
		if b.Limiter.Share(now, make([]allocator.Rate, len(b.Classes))) > 0 {
			return true
		}
	}
	return false
}

// pause reports whether ctx has outlasted d.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
