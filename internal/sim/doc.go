// Package sim provides the building blocks that all of Subak's simulators share: deterministic
// random numbers, drifting clocks, invariant violations, and a worker pool.
//
// Times are in nanoseconds. The types are not safe for concurrent use, because a simulation runs on
// one goroutine.
//
// # Subpackages
//
// Simulators, which run the product's own code in virtual time:
//
//   - engine runs complete nodes on a simulated network and checks the budget invariants after
//     every event.
//   - keynet does the same for the replication protocol of key limits.
//
// The commands that the binary ships:
//
//   - evaluation (subak sim) compares allocation methods on generated or recorded demand.
//   - contention generates the demand scenarios S1 to S8 and runs them on the engine.
//   - routing (subak sim steer) compares methods of splitting traffic over backends.
//   - audit (subak audit) measures what an abusive client gains under a configuration.
//   - drill (subak drill) runs a configuration through floods and faults, on complete nodes.
//   - demo (subak demo) has a file to drill, and the demos that start real nodes on loopback.
//
// Tools for runs with real processes, which the demo and the testbed share:
//
//   - rig starts and controls child processes and clusters of nodes.
//   - load is an open-loop HTTP load generator.
//   - origin is a backend that records the arrival of every request.
//   - provider is a mock of an account at a language model provider.
//
// Common support:
//
//   - bound checks a series of admissions against the guaranteed rate bound.
//   - central is the independent limiter with which all of them compare a cluster.
//   - topology defines node locations and the network delays between them.
//   - report formats tables, plots and pass/fail results.
//
// The fault-injection campaigns are in chaos/, and the runs of real processes over an emulated
// network are in testbed/. The binary links neither.
package sim
