//go:build linux

package main

import (
	"context"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// measureFor is how long the machine's capacity is measured. It spans several periods of a cgroup
// CPU quota.
const measureFor = 700 * time.Millisecond

// fit measures the machine and chooses one size for all variants of sc. It runs before each
// scenario, because the speed of shared cores changes within minutes.
func (o *options) fit(ctx context.Context, s *screen, sc *scenario.Scenario) (evidence.Machine, error) {
	carries, err := rig.MeasureMachine(ctx, measureFor)
	m := evidence.Machine{Rate: carries.Rate, Cost: carries.Cost}
	if err != nil {
		return m, err
	}
	if m.Size = o.size; m.Size == 0 {
		var fits bool
		if m.Size, fits = largestSize(sc, m); !fits {
			s.say("this machine is too slow even for the smallest size: expectations about timing may fail")
		}
	}
	s.say("the machine carries %d bare requests/s at %s of CPU each: size %d %%", m.Rate, m.Cost.Round(100*time.Nanosecond), m.Size)
	return m, nil
}

// smallest is the minimum size at which scenarios are run, in percent of their full size.
const smallest = 30

// largestSize returns the largest scale, in percent, at which machine m can run scenario s. If m is
// too slow even for the minimum scale, it returns that minimum and false. A scenario with a demand
// trace is never scaled, because it is compared with the simulator at full size.
func largestSize(s *scenario.Scenario, m evidence.Machine) (percent int, fits bool) {
	if s.Trace != nil {
		return 100, need(*s) <= m.Rate
	}
	for percent = 100; percent >= smallest; percent -= 10 {
		if need(s.Sized(percent)) <= m.Rate {
			return percent, true
		}
	}
	return smallest, false
}

// need returns the machine capacity that the busiest phase of s requires, in bare HTTP requests per
// second.
func need(s scenario.Scenario) int64 {
	peak, err := s.Peak()
	top, noNet := s.Net()
	if err != nil || noNet != nil {
		return 0 // the run will report the error
	}
	return rig.MachineWork{
		Offered: int64(peak), Admitted: int64(min(peak, s.Limit())), Nodes: len(top.Places), Tick: s.Cluster.Tick,
	}.Need()
}
