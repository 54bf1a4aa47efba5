//go:build linux

package run

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/evidence"
)

// wakeLatency measures how late a sleeping goroutine wakes up. The nodes share the same processors,
// so they suffer the same scheduling delay.
type wakeLatency struct {
	mu   sync.Mutex // guards late
	late load.Histogram
}

const strainEvery = 5 * time.Millisecond

// watch measures until ctx ends.
func (s *wakeLatency) watch(ctx context.Context) {
	for asleep := time.Now(); rig.Sleep(ctx, strainEvery) == nil; asleep = time.Now() {
		s.mu.Lock()
		s.late.Add(time.Since(asleep) - strainEvery)
		s.mu.Unlock()
	}
}

func (s *wakeLatency) latency() load.Latency {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.late.Latency()
}

// Above these thresholds the machine is too busy for reliable measurements.
const (
	maxWakeDelay    = 20 * time.Millisecond  // p99 of the wake-up delay
	maxLatePackets  = 0.01                   // fraction of packets delivered more than 1 ms late
	maxLateRequests = 0.03                   // fraction of requests sent later than lateAfter
	maxTransit      = 100 * time.Millisecond // p99 of the transit time to the origin
)

// busy describes each threshold that the run exceeded.
func busy(out *evidence.Run, wake load.Latency, transit load.Latency) (all []string) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if wake.P99 > maxWakeDelay {
		add("a sleeping goroutine was woken %s late (p99; at most %s)", wake.P99.Round(100*time.Microsecond), maxWakeDelay)
	}
	if n, late := out.Network["delivered"], out.Network["late"]; n > 0 && float64(late) > maxLatePackets*float64(n) {
		add("%.1f %% of the packets were more than 1 ms late (at most %.0f %%)", 100*float64(late)/float64(n), 100*maxLatePackets)
	}
	sent := out.Load.Total()
	offered, late := sent.Offered-sent.Away, sent.Late
	if offered > 0 && float64(late) > maxLateRequests*float64(offered) {
		add("the generator sent %.1f %% of the requests more than %s late (at most %.0f %%)", 100*float64(late)/float64(offered), lateAfter, 100*maxLateRequests)
	}
	if transit.P99 > maxTransit && len(out.Backends) == 0 { // with backends, long transit times are expected
		add("one request in a hundred took %s to the origin (at most %s)", transit.P99.Round(time.Millisecond), maxTransit)
	}
	return all
}
