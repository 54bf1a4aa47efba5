package frontend

import (
	"context"
	"time"

	"github.com/subak-io/subak/allocator"
)

// A restarted node has no share until its peers have heard of it. A balancer without health
// checks sends it requests as soon as the port is open, and their clients would get 429 far below
// the limit. So for a moment a reverse proxy lets such requests wait for their tokens. It must
// accept them first: a node borrows only for demand that it has seen.
// Other doors answer at once: their callers have short timeouts, and a fallback.
const (
	warmMax  = 1500 * time.Millisecond
	warmPoll = 10 * time.Millisecond
)

// warmUp ends that wait if no share has come within warmMax, and otherwise when the
// share is as old as the wait for it was long.
func (m *Manager) warmUp(ctx context.Context) error {
	defer m.deps.waitQueue.SetCold(false)
	if waited, ok := await(ctx, m.isWarm); ok {
		pause(ctx, waited) // buckets begin empty, and must pay for all that has queued up
	}
	return nil
}

// onceKeysCount returns run, delayed until the node knows its rules and counts its keys, or warmMax
// is over. Until then a request cannot even be charged, so it stays in the kernel's queue.
func (m *Manager) onceKeysCount(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		await(ctx, m.countsKeys)
		return run(ctx)
	}
}

func (m *Manager) countsKeys() bool { return m.deps.CountsKeys == nil || m.deps.CountsKeys() }

func (m *Manager) isWarm() bool {
	if !m.countsKeys() {
		return false
	}
	now, budgets := m.deps.Now(), m.deps.Budgets()
	for _, b := range budgets {
		if b.Limiter.Share(now, make([]allocator.Rate, len(b.Classes))) > 0 {
			return true
		}
	}
	return len(budgets) == 0
}

// await reports whether something came true within warmMax, and after how long.
func await(ctx context.Context, isTrue func() bool) (waited time.Duration, ok bool) {
	for ; !isTrue(); waited += warmPoll {
		if waited >= warmMax || !pause(ctx, warmPoll) {
			return waited, false
		}
	}
	return waited, true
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
