// Package schedule tests the product's ledgers under arbitrary orders of events, without a timing
// model.
//
// Its API may change at any time.
//
// # Model
//
// A world contains up to 60 nodes and 5 budgets. At each step the adversary does one thing: a node
// publishes a gossip row, any row ever sent is delivered to any node, time passes, a process
// pauses, crashes or starts, or an operator edits the configuration, forces a node out or freezes
// lending. Every process enforces its last installed schedule of rates by its own drifting clock.
// Only the assumptions in docs/internals/protocol.md restrict the adversary.
//
// A run is a list of primitive [Action] values. All random choices are made when an action is
// created. The effect of an action depends only on the action and the state, and an action whose
// target does not exist does nothing. Any sublist of a schedule can therefore be run, which
// shrinking requires.
//
// A [Profile] sets the adversary's probabilities. Rare combinations, such as a restart during an
// edit while loans are outstanding, are frequent only in the profiles that target them.
//
// # Checkers
//
// The checkers inspect the true global state whenever it may have changed:
//
//   - budget: the enforced rates of all live processes add up to at most the budget of the greatest
//     epoch that was ever activated;
//   - cover: no process may use more of a loan than its lender counts as lent, once the lender's
//     quarantine has ended;
//   - claims: the amounts that nodes may use or have lent from their own bases add up to at most
//     the budget;
//   - heal: after all faults end, and within a fixed number of gossip rounds, all nodes are
//     confirmed by their peers and active on one epoch, and the only node with demand gets the
//     entire budget.
//
// # Files
//
// action.go defines the actions, and apply.go, node.go and incarnations.go execute them.
// generate.go and profile.go choose random actions; scenes.go, openings.go and witnesses.go script
// longer sequences. The checkers are in world.go and heal.go.
//
// # Concurrency
//
// A Runner is safe for concurrent use; each run has its own world.
package schedule
