// Package ledger keeps a budget conserved over many nodes without a controller.
//
// # Model
//
// Every node has a base: its own part of each budget, fixed by a config epoch.
// Capacity moves only as loans out of a node's own base. A node publishes rows;
// a row says what the publisher lends, what it has heard of everybody, and
// which borrowed capacity it has given back. A [Ledger] is one node's state
// for all budgets. It is told the time, the rows and the epochs, and
// it answers what may be enforced now ([Ledger.Steps]) and what to publish
// ([Ledger.Publish]).
//
// # Units
//
// Rates are [allocator.Rate], micro-units per second, as totals of a node over
// classes. Time is the reading of a lease clock in nanoseconds: a clock that
// runs through process pause and machine suspend (CLOCK_BOOTTIME). Readings of
// different machines are never compared.
//
// # Guarantee
//
// At every instant the rates enforced by all processes add up to at most the budget,
// whatever happens to messages and processes. docs/internals/protocol.md states the rules that keep
// this true and the assumptions that they need. Comments here cite the rules by name, and
// a "mutant" marker stands at the statement that keeps each.
//
// # Order of calls
//
// After Publish and before it sends the row, the caller lowers the data plane to Steps
// and saves [Stored] if [Ledger.StoredVersion] has changed (rules "lower-first" and
// "save-first"). It also saves before it confirms an edit to an operator. After Control,
// it applies Steps before it reports an activation. If its disk may fail, it calls
// Remember before Publish, Saved after each save and Hold after a failed one, and can
// then keep sending rows.
//
// # Where the rules are
//
// This package checks rows and epochs, translates them, and orders the steps: read Merge,
// Control, Adopt and Publish. The state and the rules are in the packages under internal.
// Each of these knows only some of those above it:
//
//	model     epochs, sets of nodes, the arithmetic of terms
//	ballot    votes as bytes
//	market    from targets to loans
//	book      ceilings, loans and releases of each budget
//	peers     the newest rows, and when own rows were sent
//	chain     adoption, wait sets and activation of epochs
//	restart   proof and quarantine
//	disk      what is saved, and what waits while saves fail
//	tenure    what the votes let this node use; the handover
//	takeover  how this node votes
//	lending   which loans are made, taken and given back
//
// # Concurrency
//
// None of the types is safe for concurrent use; one goroutine owns a Ledger and
// its Directory. Rows and epochs are immutable once handed over and may be
// shared.
package ledger
