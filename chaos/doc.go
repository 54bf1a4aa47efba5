// Package chaos holds the types that the fault-injection campaigns share: modes, runners, results,
// counters, and the shrinking and printing of failing schedules.
//
// Its API may change at any time.
//
// A [Runner] turns a seed and a [Mode] into a [Result], deterministically and in virtual time. A
// campaign runs many seeds. It fails on a violation, and also if a required [Counter] stayed at
// zero, because then some fault was never tested.
//
// Times are in nanoseconds, and fractions of the budget are in parts per million (ppm).
//
// # Subpackages
//
//   - sim is the command that runs a campaign with one of the next three runners.
//   - schedule tests the ledger without a timing model: any message ever sent may arrive at any
//     node at any step.
//   - timed injects delays, loss, partitions and crashes into complete simulated nodes.
//   - mixed combines features such as automatic membership, regrouping and allowances.
//   - mutants disables one protocol rule at a time, to verify that the checks detect it.
//   - scenarios, churn, keylimits and deferredcost test budgets, automatic membership, key limits
//     and costs that are reported after the call.
//   - nodes tests complete nodes under faults.
//   - serving tests whom a cluster serves, and agents how a model gateway serves coding agents.
//   - adapt and figures are commands that print measurements.
package chaos
