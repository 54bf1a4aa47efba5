// Package nodes tests complete nodes, with their real files, gossip and life cycle, under random
// faults.
//
// Its API may change at any time.
//
// A seed determines a [Plan]: a configuration and a list of faults. [Run] executes the plan on a
// [Cluster], while clients send requests and a simulated operator blocks keys and reads counts,
// bills and alarms. All responses are recorded in a history, which package history checks.
//
// Cluster has two implementations. This package's tests run node.Run in the virtual time of
// testing/synctest, and testbed/recovery runs real processes.
//
// The files sick_*_test.go have a second campaign on the same virtual machines, which compares a sick node with a dead one.
//
// A seed fixes the plan and the workload. It does not fix the order in which goroutines run, or the
// nodes' own random numbers, so a failure may need several runs to reproduce.
package nodes
