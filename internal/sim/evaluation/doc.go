// Package evaluation compares methods of sharing a budget by how much demand they serve.
//
// # Model
//
// Time is a sequence of cycles. In each, every location asks for a rate of each class (a
// [Trace]). A [Method] gives each cell, a class at a location, a target. It sees the demand of
// this cycle (lag 0) or of the previous one (lag 1). A cell serves at most its target. With
// revocable lending, the classes of a location also use each other's unused part, as a node's
// buckets do.
//
// # Units and invariants
//
// Rates are integer micro-units per second, so figures are the same on every CPU. The result
// includes the largest excess of the targets over the budget in any cycle.
//
// # Concurrency
//
// A trace is not safe for concurrent use. [Run] plays many separate ones at once.
package evaluation
