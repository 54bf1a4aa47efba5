package timed

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim/engine"
)

// Faults is the default number of faults in a run.
const Faults = 40

// Runner implements [chaos.Runner] with this package's timed faults.
type Runner struct {
	// Takeover gives the budgets random takeover settings, which edits also change.
	Takeover bool
	// Fetching makes the nodes fetch stored tokens during the faults, and checks only safety. It
	// overrides Takeover.
	Fetching bool
}

// Counters lists the counters of a run.
func (r Runner) Counters() []chaos.Counter {
	return chaos.Counters(r.counted(&world{World: &engine.World{}})...)
}

func (r Runner) counted(w *world) []any {
	switch {
	case r.Fetching:
		return []any{w.Seen, w.seen, w.seenFetching}
	case r.Takeover:
		return []any{w.Seen, w.seen, w.seenRecovery, w.seenTakeover}
	}
	return []any{w.Seen, w.seen, w.seenRecovery}
}

// Run simulates a seed with the given number of faults.
func (r Runner) Run(seed uint64, mode chaos.Mode, steps int) chaos.Result {
	w := simulate(r.schedule(seed, mode, steps))
	res := chaos.Result{
		Seed: seed, Mode: mode, Profile: w.drawn.Profile, Steps: int64(steps), Actions: w.Events,
		Virtual: time.Duration(w.Now), Hash: uint64(w.Hash), Seen: chaos.Counts(r.counted(w)...), Violation: w.Violation,
	}
	for _, s := range w.Budgets {
		res.PeakPPM = max(res.PeakPPM, s.Peak)
	}
	return res
}

func (r Runner) schedule(seed uint64, mode chaos.Mode, steps int) (Setup, []Fault) {
	from := draw
	switch {
	case r.Fetching:
		from = drawForFetching
	case r.Takeover:
		from = drawForTakeover
	}
	s, p, rng := from(seed, mode)
	schedule := generate(&s, p, &rng, steps)
	if r.Fetching {
		schedule = withBatches(&s, &rng, schedule)
	}
	for _, f := range schedule {
		if f.Kind == Pause {
			s.MaxStaleDecisions += oldMax
		}
	}
	return s, schedule
}

// simulate runs a schedule of faults in a new world with the setup s.
func simulate(s Setup, schedule []Fault) *world {
	w := newWorld(s, schedule)
	w.run()
	return w
}

// shrinkTries is the maximum number of runs while shrinking.
const shrinkTries = 300

// Explain runs a seed again and describes it. After a violation, it shrinks the schedule as long
// as the same check fails.
func (r Runner) Explain(seed uint64, mode chaos.Mode, steps int) string {
	s, schedule := r.schedule(seed, mode, steps)
	if found := simulate(s, schedule).Violation; found != nil {
		schedule = slices.DeleteFunc(schedule, func(f Fault) bool { return time.Duration(f.At) > found.At })
		schedule = chaos.Shrink(schedule, shrinkTries, func(part []Fault) bool {
			v := simulate(s, part).Violation
			return v != nil && v.Checker == found.Checker
		})
	}
	return describe(s, schedule)
}

// describe runs a schedule and prints it. After a violation it adds the last lines of the log.
func describe(s Setup, schedule []Fault) string {
	var tail chaos.LogTail
	w := newWorld(s, schedule)
	w.Log, w.reader = tail.Add, newGuard(w)
	w.run()
	var b strings.Builder
	fmt.Fprintf(&b, "# seed %d, mode %s, profile %s: %d nodes, %d budgets of %v, %d classes\n", s.Seed, s.Mode, s.Profile, s.Nodes, s.Budgets, s.Limits, s.Classes)
	fmt.Fprintf(&b, "# tick %s, term %s, eps %d ppm, guard %s, clocks within %d ppm, burst %s, longest round trip %s, disks %v\n",
		s.Tick, s.Term, s.EpsPPM, s.Guard, s.RhoPPM, s.Burst, engine.LongestRoundTrip(s.Delay), s.Disk)
	fmt.Fprintf(&b, "# schedule: time, kind, who, with, duration, size\n%s", chaos.Format(schedule))
	if w.Violation != nil {
		fmt.Fprintf(&b, "# the last moments\n%s", &tail)
	}
	fmt.Fprintf(&b, "# %d events, hash %016x: %v\n", w.Events, uint64(w.Hash), w.Violation)
	return b.String()
}
