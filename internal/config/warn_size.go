package config

import "fmt"

// A node stores and receives figures for every node, budget and class, so its memory and CPU use
// grow with nodes*budgets and nodes*classes. docs/reference/measurements.md has measurements at
// these sizes.
const (
	maxNodeBudgets = 30_000
	maxNodeClasses = 100_000
)

// maxGossipNodes is the size of the peer table in package gossip.
const maxGossipNodes = 2048

// warnSize warns if the number of nodes times budgets or classes is too large, even though each
// number is valid.
func (c *Config) warnSize(warnf func(string, ...any)) {
	nodes, fix := len(c.Nodes), "divide the budgets among several clusters"
	of := fmt.Sprintf("%d nodes", nodes)
	if c.Nodes.Auto() {
		nodes, fix = c.Membership.MaxNodes, "lower membership.max_nodes, or "+fix
		of = fmt.Sprintf("up to %d nodes", nodes)
	}
	if nodes > maxGossipNodes {
		warnf("%s: a node keeps track of at most %d peers, and the others stay unreachable for it; use several clusters", of, maxGossipNodes)
	}
	budgets, classes := 0, 0
	for i := range c.Budgets {
		own := len(c.Budgets[i].limitedTenants()) // each tenant limit is a budget with one class
		budgets, classes = budgets+1+own, classes+max(len(c.Budgets[i].Classes), 1)+own
	}
	what := "budgets"
	n := budgets
	most := maxNodeBudgets
	if nodes*n <= most {
		what = "classes"
		n = classes
		most = maxNodeClasses
	}
	if budgets > len(c.Budgets) {
		what += " (tenants with a limit count too)"
	}
	if nodes*n > most {
		warnf("%s times %d %s is %d, and a cluster is made for at most %d: each node needs more memory and CPU, and shares move later; %s",
			of, n, what, nodes*n, most, fix)
	}
}
