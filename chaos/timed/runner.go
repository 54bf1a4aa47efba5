package timed

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// Runner is the timed adversary as a [chaos.Runner].
type Runner struct {
	seen     []int64
	takeover bool
}

var _ chaos.Runner = (*Runner)(nil)

// New returns a runner.
func New() *Runner { return &Runner{} }

// Name returns the adversary's name.
func (*Runner) Name() string { return "timed" }

// Counters lists the counters of a run.
func (r *Runner) Counters() []chaos.Counter {
	if r.takeover {
		return append(counters(), takeoverCounters()...)
	}
	return counters()
}

// Run simulates a seed with the given number of faults.
func (r *Runner) Run(seed uint64, mode sim.Mode, steps int) chaos.Result {
	setup, schedule := r.schedule(seed, mode, steps)
	result := r.Replay(setup, schedule)
	result.Steps = int64(steps)
	return result
}

// Schedule returns the world and the faults of a seed.
func Schedule(seed uint64, mode sim.Mode, steps int) (Setup, []Fault) {
	return New().schedule(seed, mode, steps)
}

func (r *Runner) schedule(seed uint64, mode sim.Mode, steps int) (Setup, []Fault) {
	from := draw
	if r.takeover {
		from = drawForTakeover
	}
	s, p, rng := from(seed, mode)
	schedule := generate(&s, p, &rng, steps)
	for _, f := range schedule {
		if f.Kind == Pause {
			s.OldMost += oldMax
		}
	}
	return s, schedule
}

// Replay runs a schedule, such as one that was shrunk, in the world of a seed.
func (r *Runner) Replay(s Setup, schedule []Fault) chaos.Result {
	w := newWorld(s, schedule)
	w.run()
	return r.result(w)
}

func (r *Runner) result(w *world) chaos.Result {
	r.seen = append(r.seen[:0], w.seen[:len(r.Counters())]...)
	c, e := r.seen, &w.Seen
	c[lost], c[cutOff], c[duplicated], c[cameLate] = e.Lost, e.CutOff, e.Duplicated, e.CameLate
	c[staleRow], c[relayed], c[resent], c[synced] = e.StaleRow, e.Relayed, e.Resent, e.Synced
	c[shortened], c[unproved], c[activated], c[adoptedLent] = e.Shortened, e.Unproved, e.Activated, e.AdoptedLent
	var peak int64
	for _, s := range w.Budgets {
		peak = max(peak, s.Peak)
	}
	return chaos.Result{
		Seed: w.Setup.Seed, Mode: w.Setup.Mode, Profile: w.Setup.Profile, Nodes: w.Setup.Nodes, Budgets: w.Setup.Budgets,
		Steps: int64(len(w.schedule)), Actions: w.Events, Virtual: time.Duration(w.Now), Hash: uint64(w.Hash),
		PeakPPM: peak, Seen: r.seen, Violation: w.Violation,
	}
}

// shrinkTries bounds the runs that shrinking takes.
const shrinkTries = 300

// Explain runs a seed again and describes it. After a violation, it shrinks the schedule as long
// as the same check fails.
func (r *Runner) Explain(seed uint64, mode sim.Mode, steps int) string {
	s, schedule := r.schedule(seed, mode, steps)
	found := r.Replay(s, schedule)
	if found.Violation != nil {
		for i, f := range schedule { // later faults are not needed
			if time.Duration(f.At) > found.Violation.At {
				schedule = schedule[:i]
				break
			}
		}
		schedule = chaos.Shrink(schedule, shrinkTries, func(part []Fault) bool {
			v := r.Replay(s, part).Violation
			return v != nil && v.Checker == found.Violation.Checker
		})
	}
	return r.Describe(s, schedule, lastLines)
}

// Describe runs a schedule and prints it. After a violation it adds the last lines of the log.
func (r *Runner) Describe(s Setup, schedule []Fault, lines int) string {
	w := newWorld(s, schedule)
	w.log = &log{lines: make([]string, max(lines, 1)), reader: newGuard(w)}
	w.Log = w.log.add
	w.run()
	var b strings.Builder
	fmt.Fprintf(&b, "# seed %d, mode %s, profile %s: %d nodes, %d budgets of %v, %d classes\n", s.Seed, s.Mode, s.Profile, s.Nodes, s.Budgets, s.Limits, s.Classes)
	fmt.Fprintf(&b, "# tick %s, term %s, eps %d ppm, guard %s, clocks within %d ppm, burst %s, longest round trip %s, disks %v\n",
		s.Tick, s.Term, s.EpsPPM, s.Guard, s.RhoPPM, s.Burst, engine.LongestRoundTrip(s.Delay), s.Disk)
	fmt.Fprintf(&b, "# schedule: instant, kind, who, with, duration, size\n%s", Format(schedule))
	if w.Violation == nil {
		fmt.Fprintf(&b, "# no checker objects; %d events, hash %016x\n", w.Events, uint64(w.Hash))
		return b.String()
	}
	fmt.Fprintf(&b, "# the last moments\n%s", w.log)
	v := w.Violation
	fmt.Fprintf(&b, "# VIOLATION of %s at %s, event %d: %s\n", v.Checker, v.At, v.Step, v.Detail)
	return b.String()
}
