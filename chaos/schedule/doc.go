// Package schedule is the adversary without a timing model: it simulates the
// product's ledgers under any order of events.
//
// # Model
//
// A world contains up to 60 nodes and 5 budgets. At each step the adversary does one
// thing: a node publishes, any row ever sent is delivered to any node, time passes, a
// process pauses, crashes or starts, or an operator edits, forces or freezes. Every
// process enforces its last installed schedule by its own drifting clock. Only the
// assumptions in docs/internals/protocol.md restrict the adversary.
//
// What happens is a list of primitive [Action]s. The adversary's choices are
// made when an action is made; what an action does depends on it and the state
// alone, and one whose object does not exist does nothing. So any sublist of a
// schedule can be run, which is what shrinking needs.
//
// A [Profile] sets the adversary's odds. Rare combinations, such as a restart during an
// edit while loans are out, are frequent only where a profile asks for them.
//
// # Checkers
//
// On true values, whenever one may have changed:
//
//   - budget: over all live processes the enforced rates add up to at most the
//     budget of the greatest epoch that was ever activated;
//   - cover: no process may use more of a loan than its lender counts as
//     lent, while the lender is past its quarantine;
//   - claims: what nodes may use or have lent of their own bases adds up
//     to at most the budget;
//   - heal: when all faults end and everybody talks, everybody is proved and
//     active on one epoch, and the only demand gets the whole budget, within a
//     stated number of rounds.
//
// # Concurrency
//
// A Runner is safe for concurrent use; each run has a world of its own.
package schedule
