// Package mixed is the fault campaign that tests features in combination
// (docs/internals/campaign.md). A seed selects a cluster's features and some faults. Real cores and
// real lineage agents then run on package engine. The checks verify that the shares stay within the
// limit, that allowances are not overspent, and that service returns after the faults.
//
// Its API may change at any time.
//
//	runner.go, plan.go, feature.go            a run, its random setup, and coverage of feature pairs
//	faults.go, orchestrator.go, operator.go   the faults and operations that affect the cluster
//	process.go, agent.go, gossip.go           models of packages node and gossip
//	witness.go, traffic.go                    models of the API server, clients and proxies
//	sum.go, allowance.go, service.go          the checks
//
// Times are in nanoseconds of simulated time. A world is used by one goroutine, and a seed always
// produces the same run.
package mixed
