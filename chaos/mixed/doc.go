// Package mixed is the campaign in which features meet (docs/internals/campaign.md). A seed draws a
// cluster's features and some faults. Real cores and real lineage agents then run on
// package engine, and three things are checked: the sum, the allowances, and that service
// returns.
//
//	runner.go, plan.go, feature.go            a run, what it draws, and which pairs met
//	faults.go, orchestrator.go, operator.go   what happens to the cluster
//	process.go, agent.go, gossip.go           models of packages node and gossip
//	witness.go, traffic.go                    models of the API server, clients and proxies
//	sum.go, allowance.go, service.go          the checks
//
// The released version's code cannot run here. A released process is today's core without an
// agent, so it neither greets, yields nor regroups.
//
// Times are ns of true time. A world belongs to one goroutine, and a seed always gives the same run.
package mixed
