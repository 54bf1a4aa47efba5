package main

import (
	"path/filepath"
	"strconv"
	"strings"
)

// Mutant is the product with one rule of the protocol switched off.
type Mutant struct {
	// Name is the rule's name, or rule/variant. Markers in the source carry it.
	Name string
	// Change says in one line what the mutant does differently.
	Change string
	// Adversary has to catch it.
	Adversary Adversary
}

func (m *Mutant) rule() string {
	rule, _, _ := strings.Cut(m.Name, "/")
	return rule
}

// Adversary is how the simulator is run to catch a mutant.
type Adversary struct {
	Kind    string // schedule, timed, churn, mixed or allowance
	Mode    string
	Profile string // of the schedule adversary; empty, each seed chooses
	Faults  int    // of a seed of the timed adversary; 0 is the simulator's default
	Seeds   int    // at most so many
	// Schedule is a file that is replayed on Seed, where a search would take too long.
	Schedule string // relative to the module's root
	Seed     int
	// Twice runs every seed twice. The traces must agree: same seed, same run.
	Twice bool
	// Takeover gives the budgets a takeover.
	Takeover bool
}

// The kinds of adversary.
const (
	schedule  = "schedule"
	timed     = "timed"
	churn     = "churn"     // the rule's tests in chaos/churn
	mixed     = "mixed"     // likewise in chaos/mixed
	allowance = "allowance" // likewise in internal/core/allowance
)

// String returns the adversary as the table shows it.
func (a Adversary) String() string {
	if pkg := testPackage(a.Kind); pkg != "" {
		return "the rule's tests in " + pkg
	}
	if a.Schedule != "" {
		return "replay of " + filepath.Base(a.Schedule)
	}
	if a.Takeover {
		a.Kind += " with takeover"
	}
	if a.Profile == "" {
		return a.Kind + ", " + a.Mode
	}
	return a.Kind + ", " + a.Mode + ", " + a.Profile
}

// args are the simulator's arguments for so many seeds.
func (a Adversary) args(seeds int) []string {
	args := []string{"--json", "--jobs", "1", "--adversary", a.Kind, "--mode", a.Mode, "--seeds", strconv.Itoa(seeds)}
	if a.Profile != "" {
		args = append(args, "--profile", a.Profile)
	}
	if a.Schedule != "" {
		args = append(args, "--schedule", a.Schedule, "--seed", strconv.Itoa(a.Seed))
	}
	if a.Takeover {
		args = append(args, "--takeover")
	}
	if a.Faults != 0 {
		args = append(args, "--faults", strconv.Itoa(a.Faults))
	}
	return args
}
