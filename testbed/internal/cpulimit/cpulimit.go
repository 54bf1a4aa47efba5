//go:build linux

// Package cpulimit throttles a process of a test, as the CPU limit of a container does.
package cpulimit

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// limitPeriod is the kernel's default period for CPU quotas.
const limitPeriod = 100 * time.Millisecond

// Apply throttles p to between 1 and 99 percent of one core. It returns the method used: "quota"
// for a cgroup, or "turns" for signals. The caller must call lift, even if the process has exited.
//
// It uses a cgroup CPU quota or, where cgroups are not writable, alternates SIGSTOP and SIGCONT.
// A process must not be paused while it is limited.
func Apply(p *rig.Process, percent int) (how string, lift func() error, err error) {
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
		_ = p.Signal(sig) // the process may have exited
		_ = rig.Sleep(ctx, length)
	}
	run := limitPeriod * time.Duration(percent) / 100
	var turns sync.WaitGroup
	turns.Go(func() {
		for ctx.Err() == nil { // each cycle ends with SIGCONT, so the process is left running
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
