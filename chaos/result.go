package chaos

import (
	"time"

	"github.com/subak-io/subak/internal/sim"
)

// A Runner runs simulations. It is safe for concurrent use.
type Runner interface {
	// Counters lists the runner's counters, in the order of Result.Seen.
	Counters() []Counter
	// Run simulates one seed for the given number of steps, or until a check fails. It is
	// deterministic.
	Run(seed uint64, mode Mode, steps int) Result
	// Explain runs a seed again and returns its schedule of events as text. If a check fails, it
	// first shrinks the schedule, and appends the end of the nodes' log and the violation.
	Explain(seed uint64, mode Mode, steps int) string
}

// Result is the outcome of one seed.
type Result struct {
	Seed    uint64
	Mode    Mode
	Profile string        // name of the mix of faults that the seed selected
	Steps   int64         // number of decisions made by the adversary, which injects the faults
	Actions int64         // number of primitive events, such as a delivered row or a clock advance
	Virtual time.Duration // simulated time that passed
	// Hash of all actions and their outcomes.
	Hash uint64
	// PeakPPM is the highest sum of enforced rates, in ppm of the budget in force at the time.
	PeakPPM int64
	Seen    []int64 // event counts, in the order of Runner.Counters
	// Violation is nil if all checks passed.
	Violation *sim.Violation
}
