package main

import "strings"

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

// Adversary is how a mutant is caught: by the simulator, or by its rule's tests in a package.
type Adversary struct {
	// Args are the simulator's, which runs in the module's root.
	Args  string
	Seeds int // at most so many
	// Least is the fewest seeds that the product then runs, where a seed costs little.
	Least int
	// Twice runs every seed twice. The traces must agree: same seed, same run.
	Twice bool

	// Tests is the package. The simulator has listed rosters only, so the rules of automatic
	// membership, lineages and allowances meet their checkers in tests.
	Tests string
}

// String returns the adversary as the table shows it.
func (a Adversary) String() string { return a.Args + a.Tests }
