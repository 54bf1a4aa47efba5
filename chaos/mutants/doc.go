// Command mutants tests the simulators: it switches off one rule of docs/internals/protocol.md at
// a time and requires that a checker objects.
//
//	go run ./chaos/mutants                   every mutant, then a verdict
//	go run ./chaos/mutants -only NAME        one of them
//	go run ./chaos/mutants -only churn       those of automatic membership
//	go run ./chaos/mutants -list             their names and what they change
//	go run ./chaos/mutants -keep DIR         then: SUBAK_MUTANT=NAME DIR/sim --seed 7 -v
//
// # Markers
//
// A mutant is an entry in [Mutants] and one or more markers. A marker is a comment
// directly above a statement, in any file of the module:
//
//	//mutant:NAME OPERATION [at OPERAND ...]
//
// These operations change the statement:
//
//	drop       skip it
//	early      run it at the start of its block
//	float      replace the call by [mutation.FloatShare]
//
// The others change its value, which is the condition of an if or a case, the first
// value assigned or returned, the slice ranged over, or the call:
//
//	set X      use X
//	add X      add X
//	sometimes  make the condition false every fourth time
//	tail       keep only the last element of the slice
//	last       index the last element
//	shuffle    range in random order
//
// "at 2" narrows the value to its second operand, and "at 2.1" to the first operand of
// that. Operands are the terms of a chain such as a && b && c, the arguments of a call,
// the elements of a literal, and the parts of a[i] or a.f.
//
// X is usually a constant. It cannot name a variable, so that variables can be renamed
// freely: # is the value, #1 its first operand, $0 the function's receiver and $1 its
// first parameter. X is evaluated even when the mutant is off and must have no effects.
//
// All markers are compiled into one temporary simulator through go build -overlay, each
// behind a run-time switch. The product contains only the comments.
//
// # Verdict
//
// A mutant is caught when a checker objects within its number of seeds. The same
// adversary then runs at least as many seeds with no mutant on, and nothing may object.
// The checkers "cover", "claims" and "fenced" test steps of the safety argument, so they
// often object before the budget itself is exceeded.
//
// Exit status 0 means that all were caught, 1 that one survived or that a checker
// objected to the product, and 2 that the simulator could not be built or run.
package main
