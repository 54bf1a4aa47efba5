package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// testCase is a cluster with one budget, and its traffic. Everything else has its default.
type testCase struct {
	name     string
	seed     uint64
	weights  []int // by node
	far      bool  // the nodes are in distant cities instead of one data centre
	limit    int64 // units per burst, which is a second unless period is set
	reserves []int // percent, by class
	fair     bool  // every class is fair
	flows    []flow

	period time.Duration // in which the limit is written; 0 for a second
	// deadline is how long the callers ask to wait. With 0, they have a frontend's default wait.
	deadline time.Duration
	// largeCosts is the highest cost in every flow, which no configuration states; 0 for none.
	largeCosts int64
	fault      fault
}

// generate draws a case with one to three flows.
func generate(seed uint64) testCase {
	r := rand.New(rand.NewPCG(seed, 0))
	c := testCase{
		name: fmt.Sprint(seed), seed: seed, weights: equal(pick(r, 1, 2, 3, 3, 5, 5, 7, 7, 12, 22)), far: r.IntN(3) > 0,
		limit: pick[int64](r, 10, 30, 100, 200, 200, 500, 1000, 1000, 5000, 20_000), fair: r.IntN(4) == 0,
	}
	c.draw(r)
	return c
}

// draw completes a case whose nodes and limit are set.
func (c *testCase) draw(r *rand.Rand) {
	if r.IntN(3) == 0 {
		for i := range c.weights {
			c.weights[i] = 1 + r.IntN(5)
		}
	}
	classes, left := 1+r.IntN(4), 100
	for rest := classes - 1; rest > 0; rest-- {
		percent := 10 * (1 + r.IntN(left/10-rest))
		c.reserves = append(c.reserves, percent)
		left -= percent
	}
	c.reserves = append(c.reserves, left)
	for range pick(r, 1, 2, 2, 3, 3) {
		c.flows = append(c.flows, c.drawFlow(r))
	}
}

func (c *testCase) drawFlow(r *rand.Rand) flow {
	n := len(c.weights)
	f := flow{
		shape: pick(r, steady, steady, step, pulses, moving, batches, pages, costs, workers, pausing),
		class: r.IntN(len(c.reserves)), nodes: r.Perm(n)[:pick(r, 1, 1+r.IntN(n), n)],
	}
	between := func(low, high float64) float64 { return math.Round(100*(low+(high-low)*r.Float64())) / 100 }
	seconds := func(low, high float64) time.Duration {
		return time.Duration(between(low, high) * float64(time.Second)).Round(time.Millisecond)
	}
	// A flow stays within its class's reserve, needs to borrow, or exceeds the limit.
	reserve := float64(c.reserves[f.class]) / 100
	within, borrowing := reserve*between(0.2, 0.9), between(reserve, 1)
	f.size = pick(r, within, within, borrowing, between(1.2, 3))
	switch f.shape {
	case step:
		f.period = seconds(1, 10)
	case pulses:
		f.period = seconds(0.5, 4)
	case moving:
		f.period, f.nodes = seconds(1, 4), r.Perm(n)
	case batches:
		f.period = seconds(2, 6)
	case workers, pausing:
		f.workers = pick(r, 1, 4, 16, 64)
	default:
	}
	return f
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func equal(nodes int) []int { return slices.Repeat([]int{1}, nodes) }

// named returns cases that are easy to repeat on real nodes. Each shows one way to fail.
func named() []testCase {
	all, one := []int{0, 1, 2, 3, 4, 5, 6}, []int{3}
	seven := func(name string, limit int64, flows ...flow) testCase {
		return testCase{name: name, seed: 1, weights: equal(7), far: true, limit: limit, reserves: []int{60, 40}, flows: flows}
	}
	flood := flow{shape: steady, class: 1, size: 2, nodes: one}
	borrows := func(name string, nodes []int) testCase {
		c := seven(name, 1000, flow{shape: steady, size: 0.6, nodes: nodes}, flow{shape: steady, class: 2, size: 2, nodes: nodes})
		c.weights, c.reserves = equal(len(nodes)), []int{20, 60, 20}
		return c
	}
	small := seven("small-limit", 10, flow{shape: steady, size: 0.9, nodes: all[:3]})
	small.weights, small.reserves = equal(3), []int{100}
	return []testCase{
		borrows("third-class", all),
		borrows("third-class-one-node", all[:1]),
		seven("batch", 5000, flow{shape: batches, size: 0.5, nodes: one, period: span}),
		seven("large-batch", 20_000, flow{shape: batches, size: 0.5, nodes: one, period: span}),
		seven("pausing-flood", 5000, flow{shape: pausing, size: 3, nodes: one, workers: 16}),
		seven("pulses-beside-flood", 200, flow{shape: pulses, size: 0.5, nodes: all, period: time.Second}, flood),
		seven("pulsing-flood", 5000, flow{shape: steady, size: 0.3, nodes: all}, flow{shape: pulses, class: 1, size: 2, nodes: one, period: time.Second}),
		small,
		seven("pausing-beside-flood", 200, flow{shape: pausing, size: 0.5, nodes: all[:1], workers: 4}, flood),
		seven("moving-flood", 200, flow{shape: moving, class: 0, size: 2, nodes: all, period: 2 * time.Second}),
	}
}

// burst returns the budget's default burst. All times of the traffic are in this unit, instead of seconds.
func (c *testCase) burst() time.Duration { return max(c.period/20, time.Second) }

// written returns the limit as the configuration states it.
func (c *testCase) written() string {
	if c.period == 0 {
		return fmt.Sprintf("%d/s", c.limit)
	}
	return fmt.Sprintf("%d/%.0fs", c.limit*int64(c.period/c.burst()), c.period.Seconds())
}

// largest returns the largest cost in the configuration: at most 10, and a tenth of the smallest reserve.
func (c *testCase) largest() int64 {
	if c.largeCosts > 0 || !slices.ContainsFunc(c.flows, func(f flow) bool { return f.shape == costs }) {
		return 1
	}
	return min(max(c.limit*int64(slices.Min(c.reserves))/1000, 1), 10)
}

// file returns the cluster's configuration.
func (c *testCase) file() string {
	var b strings.Builder
	if len(c.weights) == 1 {
		b.WriteString("cluster: {name: test, single: true}\nnodes:\n")
	} else {
		b.WriteString("cluster: {name: test}\ngossip: {listen: \"127.0.0.1:7946\", seeds: [\"127.0.0.1:7947\"]}\nnodes:\n")
	}
	for i, weight := range c.weights {
		fmt.Fprintf(&b, "  - {name: n%02d, weight: %d}\n", i, weight)
	}
	fmt.Fprintf(&b, "budgets:\n  - name: b0\n    limit: %s\n", c.written())
	if c.fault != "" { // a node that stops hands over its base, and one that fails does not
		b.WriteString("    takeover: 0%\n")
	}
	b.WriteString("    classes:\n")
	for k, percent := range c.reserves {
		fmt.Fprintf(&b, "      - name: c%d\n        reserve: %d%%\n", k, percent)
		if c.fair {
			b.WriteString("        tenants: {fair: true}\n")
		}
	}
	return b.String()
}

func (c *testCase) String() string {
	return fmt.Sprintf("case %s: %s, reserves %v, weights %v, far %v, fair %v, deadline %s, costs to %d",
		c.name, c.written(), c.reserves, c.weights, c.far, c.fair, c.deadline, max(c.largeCosts, c.largest()))
}

// account identifies who is due something: a class, or a tenant of a fair class.
type account struct{ class, tenant int }

// accounts returns the account of each flow.
func (c *testCase) accounts() []account {
	accounts := make([]account, len(c.flows))
	tenants := make([]int, len(c.reserves))
	for i, f := range c.flows {
		accounts[i] = account{f.class, tenants[f.class]}
		if c.fair {
			tenants[f.class]++
		}
	}
	return accounts
}
