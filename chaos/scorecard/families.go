package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
)

// family is a set of generated cases that differ in one respect from three to seven nodes with 100 to 1,000
// requests a second.
type family struct {
	name  string
	cases uint64 // how many are published
	// vary changes the case, and draws its classes and flows.
	vary func(c *testCase, r *rand.Rand)
}

func families() []family {
	all := []family{{"plain", 60, (*testCase).draw}}
	for _, f := range []fault{crash, partition, stop, restart, change, loss} {
		all = append(all, family{string(f), 60, func(c *testCase, r *rand.Rand) {
			c.fault = f
			c.draw(r)
		}})
	}
	return append(all,
		family{"per-minute", 60, perMinute}, family{"per-hour", 24, perHour}, family{"deadlines", 60, withDeadline},
		family{"large-costs", 60, withLargeCosts},
		family{"22-distant", 24, distantNodes}, family{"50-nodes", 8, fiftyNodes})
}

func perMinute(c *testCase, r *rand.Rand) {
	c.period, c.limit = time.Minute, pick[int64](r, 5, 15, 30, 50)
	c.draw(r)
}

// perHour has only three nodes, because a case simulates an hour.
func perHour(c *testCase, r *rand.Rand) {
	c.weights = equal(3)
	perMinute(c, r)
	c.period = time.Hour
}

// withDeadline has low limits, so that the longest queue fits into a node's.
func withDeadline(c *testCase, r *rand.Rand) {
	c.limit, c.deadline = pick[int64](r, 10, 30, 100), drawDeadline(r)
	c.period = pick(r, 0, 0, time.Minute)
	c.draw(r)
}

func drawDeadline(r *rand.Rand) time.Duration {
	return pick[time.Duration](r, 2, 5, 10, 30) * time.Second
}

// withLargeCosts has costs of up to half of the smallest class's bucket.
func withLargeCosts(c *testCase, r *rand.Rand) {
	c.deadline = drawDeadline(r)
	c.reserves = pick(r, []int{100}, []int{100}, []int{60, 40})
	c.largeCosts = c.limit * int64(slices.Min(c.reserves)) / 100 / pick[int64](r, 2, 2, 4)
	for want := pick(r, 1, 2); len(c.flows) < want; {
		if f := c.drawFlow(r); slices.Contains([]shape{steady, step, pulses, moving}, f.shape) {
			c.flows = append(c.flows, f)
		}
	}
}

// distantNodes has the size of the paper's evaluation: 22 nodes in distant cities.
func distantNodes(c *testCase, r *rand.Rand) {
	c.weights, c.far = equal(22), true
	c.draw(r)
}

func fiftyNodes(c *testCase, r *rand.Rand) {
	c.weights, c.limit = equal(50), 500
	c.draw(r)
}

func (f family) generate(first, count uint64) (cases []testCase) {
	for seed := first; seed < first+count; seed++ {
		r := rand.New(rand.NewPCG(seed, 0))
		c := testCase{
			name: fmt.Sprint(seed), seed: seed, weights: equal(pick(r, 3, 3, 5, 5, 7)), far: r.IntN(3) > 0,
			limit: pick[int64](r, 100, 200, 500, 1000), fair: r.IntN(4) == 0,
		}
		f.vary(&c, r)
		cases = append(cases, c)
	}
	return cases
}

func newFamilyTable() report.Table {
	return report.Table{{
		"Family", "Cases", "Points lost within due: mean", "p95", "Worst", "Points idle: mean", "Waits in vain",
		"A fixed split loses: mean", "p95", "Its points idle",
	}}
}

// row returns the family's line of the table, given the clusters' score in the cases.
func (f family) row(cases []testCase, got *score) []string {
	var fixed score
	for i := range cases {
		c := &cases[i]
		fixed.add(new(c.compare(c.runFixedSplit(), c.runCentral())))
	}
	points := func(x float64) string { return fmt.Sprintf("%.1f", x) }
	return []string{
		f.name, fmt.Sprint(len(cases)),
		points(got.mean(lostWithin)), points(got.percentile(lostWithin, 95).value), points(got.percentile(lostWithin, 100).value),
		points(got.mean(idle)), points(got.failedPercent()) + " %",
		points(fixed.mean(lostWithin)), points(fixed.percentile(lostWithin, 95).value), points(fixed.mean(idle)),
	}
}
