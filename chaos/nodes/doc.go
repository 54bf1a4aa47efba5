// Package nodes is the fault campaign of whole nodes, with their real files, gossip and life cycle.
//
// A seed gives a [Plan]: a configuration, and a list of faults. [Run] carries it out on a [Cluster],
// while clients send requests and an operator blocks keys and reads counts, bills and alarms. All
// their answers go into a history, which package history checks.
//
// There are two clusters. The one in this package's tests runs node.Run in the virtual time of
// testing/synctest. The one in testbed/recovery runs real processes.
//
// A seed fixes the plan and the workload. It does not fix the order in which goroutines run, or the
// nodes' own random numbers, so a failure may need several runs to appear again.
package nodes
