//go:build linux

// Package cpulimit leaves a process a part of one core. It uses a CPU quota of the kernel or,
// where control groups cannot be written, stops and continues the process in turn. Both work in
// periods of 100 ms. A process must not be paused while it is limited.
package cpulimit

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// limitPeriod is the kernel's default for quotas.
const limitPeriod = 100 * time.Millisecond

// Limit throttles p to 1 to 99 percent of one core, and says how: by "quota" or by "turns". The
// caller must call lift, even if the process has ended.
func Limit(p *rig.Process, percent int) (how string, lift func() error, err error) {
	if percent < 1 || percent > 99 {
		return "", nil, fmt.Errorf("limit %s to %d %% of a core: want 1 to 99", p.Name(), percent)
	}
	if gone, _ := p.Ended(); gone {
		return "", nil, fmt.Errorf("limit %s: it has ended", p.Name())
	}
	if q, err := newQuota(p.PID(), percent); err == nil {
		return "quota", q.lift, nil
	}
	return "turns", dutyCycle(p, percent), nil
}

func dutyCycle(p *rig.Process, percent int) (lift func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	turn := func(sig syscall.Signal, length time.Duration) {
		_ = p.Signal(sig) // it may have ended
		_ = rig.Sleep(ctx, length)
	}
	run := limitPeriod * time.Duration(percent) / 100
	var turns sync.WaitGroup
	turns.Go(func() {
		for ctx.Err() == nil { // the last turn is always one in which it runs
			turn(syscall.SIGSTOP, limitPeriod-run)
			turn(syscall.SIGCONT, run)
		}
	})
	return func() error {
		cancel()
		turns.Wait()
		return nil
	}
}
