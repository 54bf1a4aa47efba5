package chaos

import (
	"time"

	"github.com/subak-io/subak/internal/sim"
)

// A Runner runs simulations. It is not safe for concurrent use.
type Runner interface {
	// Name returns the adversary's name on the command line.
	Name() string
	// Counters lists the runner's counters, in the order of Result.Seen.
	Counters() []Counter
	// Run simulates one seed for the given number of steps, or until a check fails. It is
	// deterministic. Result.Seen is valid until the next run.
	Run(seed uint64, mode sim.Mode, steps int) Result
	// Explain runs a seed again and returns its schedule as text. After a violation it shrinks
	// the schedule, and adds the last rows and decisions and the violation.
	Explain(seed uint64, mode sim.Mode, steps int) string
}

// Counter counts one kind of event in a run.
type Counter struct {
	Name string
	// Must makes a campaign fail if the event never happened in it.
	Must bool
	// Only lists the modes in which the event can happen; nil means all.
	Only []sim.Mode
}

// In reports whether the counter can rise in mode m.
func (c Counter) In(m sim.Mode) bool {
	for _, o := range c.Only {
		if o == m {
			return true
		}
	}
	return len(c.Only) == 0
}

// Result is the outcome of one seed.
type Result struct {
	Seed    uint64
	Mode    sim.Mode
	Profile string // the kind of adversary that the seed chose
	Nodes   int
	Budgets int
	Steps   int64         // decisions of the adversary
	Actions int64         // single events: a row delivered, a clock advanced ...
	Virtual time.Duration // true time that passed
	// Hash of all actions and their outcomes.
	Hash uint64
	// PeakPPM is the highest sum of enforced rates, in ppm of the budget in force at the time.
	PeakPPM int64
	Seen    []int64 // by counter
	// Violation is nil if all checks passed.
	Violation *sim.Violation
}
