// Package evaluation compares methods of sharing a budget by how much demand they serve. It
// implements the evaluation and what-if commands of subak sim.
//
// # Model
//
// Time is a sequence of cycles. In each cycle, every location has a demand for each class (a
// [Trace]). A [Method] assigns a target rate to each cell, which is one class at one location. The
// method sees the demand of the same cycle (lag 0) or of the previous one (lag 1). A cell serves at
// most its target. With revocable lending, the classes of a location also use each other's unused
// capacity, as a node's token buckets do.
//
// # Units and invariants
//
// Rates are integer micro-units per second, so results are the same on every CPU. The result
// includes the largest excess of the targets over the budget in any cycle. Percentages become
// floating point only in the [Report], where they are printed, and compared with the expected
// values, to a tenth of a point.
//
// # Files
//
//   - method.go, ablation.go, estimate.go, sharer.go, lp.go: the methods and their allocation
//     rules.
//   - trace.go, recorded.go, readcsv.go, columns.go: demand, from package contention or from a
//     user's CSV file.
//   - run.go, run_method.go, serve.go: running methods over traces.
//   - whatif.go: a user's budget file, and changes to its limit, reservations, weights or nodes.
//   - protocol.go: the same scenarios on complete simulated nodes, compared with a central
//     allocation.
//   - report*.go: tables, plots, and the checks of the expected results.
//
// # Concurrency
//
// A trace is not safe for concurrent use. [Run] evaluates many separate traces concurrently.
package evaluation
