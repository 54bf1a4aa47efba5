package checker

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// Tolerances for the capacity that a side enforces and serves, as fractions of the limit.
const (
	enforcedWithin = 0.01
	servedWithin   = 0.02
)

// takenOver checks that, during a fault, the majority takes over the configured fraction of the
// unreachable nodes' capacity. It compares the rate that each connected group of nodes enforces and
// serves with the expected rate.
func takenOver(j *checker, c *scenario.Expectation) (out []report.Claim) {
	f, _ := j.s.FaultNamed(c.Fault)
	b, sides, ok := j.cut(c)
	rest := j.spanOf(b.From+c.Within+scenario.Burst, b.To)
	if !ok || j.s.Budget.Takeover == nil || j.seconds(rest) < 1 {
		return one(statement{"the soft parts are taken over", "within " + duration(c.Within)}.untested("the budget has no takeover, or %s was too short", c.Fault))
	}
	soft := fraction(*j.s.Budget.Takeover)
	if f.Kind != scenario.Partition {
		sides = [][]int{slices.DeleteFunc(j.nodes(nil), func(i int) bool { return slices.Contains(f.Nodes, j.r.Nodes[i]) })}
	}
	if f.Kind == scenario.Stop {
		soft = 1
	}
	for _, nodes := range sides {
		limit := j.limit(rest.from)
		want := 0.0
		served := 0.0
		for _, i := range nodes {
			want += (1 - soft) * j.base(i, rest.from) / limit
			served += total(j.r.Series[i].Admitted, j.classes(""), rest) / j.seconds(rest) / limit
		}
		if j.isMajority(nodes) {
			want += soft
		}
		first := j.bin(b.From)
		for first < rest.to && math.Abs(j.enforced(nodes, first)/limit-want) > enforcedWithin {
			first++
		}
		took := j.since(b.From, first)
		out = append(out, report.Claim{
			Claim:    fmt.Sprintf("during %s, %s use %s of the limit", c.Fault, j.list(nodes), percent(want)),
			Bound:    fmt.Sprintf("enforced within %s, served to %s of the limit", duration(c.Within), percent(servedWithin)),
			Measured: fmt.Sprintf("enforced after %s, served %s", duration(took), percent(served)),
			Kept:     took <= c.Within && math.Abs(served-want) <= servedWithin,
		})
	}
	return out
}

// isMajority reports whether the nodes form a majority (rule "majority"). Of two equal halves, the
// half that contains the node with the largest weight is the majority.
func (j *checker) isMajority(nodes []int) bool {
	if 2*len(nodes) != len(j.r.Nodes) {
		return 2*len(nodes) > len(j.r.Nodes)
	}
	tie := 0
	for i, w := range j.r.Weights {
		if w > j.r.Weights[tie] || w == j.r.Weights[tie] && j.r.Nodes[i] < j.r.Nodes[tie] {
			tie = i
		}
	}
	return slices.Contains(nodes, tie)
}

// enforced sums the shares of the given nodes that are up in bin k.
func (j *checker) enforced(nodes []int, k int) (sum float64) {
	for _, i := range nodes {
		if j.up(i, k) {
			sum += at(j.r.Series[i].Share, k)
		}
	}
	return sum
}

// baseBack checks that nodes that restart at the end of a fault first borrow capacity from their
// peers, and then regain their own guaranteed shares. The scenario must offer load to those nodes.
func baseBack(j *checker, c *scenario.Expectation) report.Claim {
	f, _ := j.s.FaultNamed(c.Fault)
	nodes := j.nodes(f.Nodes)
	stmt := statement{expectation: fmt.Sprintf("after %s, %s borrows and then has its base back", c.Fault, j.list(nodes))}
	stmt.bound = fmt.Sprintf("borrowed within half a term and without a gap, back within %s", duration(c.Within))
	b, ok := j.band(c.Fault)
	if !ok || b.To+c.Within >= j.r.Length {
		return stmt.untested("the run ended too soon")
	}
	// from returns the time after which the selected series stays at or above the node's base
	// (guaranteed capacity), at all restarted nodes.
	from := func(series func(*evidence.Series) []float64) time.Duration {
		k := j.bins() - 1
		lacks := func(i int) bool { return !j.up(i, k-1) || at(series(&j.r.Series[i]), k-1) < minBase*j.base(i, k-1) }
		for k > j.bin(b.To) && !slices.ContainsFunc(nodes, lacks) {
			k--
		}
		return j.since(b.To, k)
	}
	borrowed := from(func(s *evidence.Series) []float64 { return s.Share })
	back := from(func(s *evidence.Series) []float64 { return s.Ceiling })
	return stmt.verdict(borrowed < j.r.Term/2 && back <= c.Within, "borrowed after %s, back after %s", duration(borrowed), duration(back))
}

// oneShort checks that the cluster never lacks more than one node's capacity for longer than
// c.Within. One node's capacity is taken to be the guaranteed share of the largest node.
func oneShort(j *checker, c *scenario.Expectation) report.Claim {
	w, largest := j.phase(c.Phase), slices.Index(j.r.Weights, slices.Max(j.r.Weights))
	run, longest := 0, 0
	for k := w.from; k < w.to; k++ {
		sum := j.enforced(j.nodes(nil), k)
		run++
		if sum >= (1-enforcedWithin)*j.limit(k)-j.base(largest, k) {
			run = 0
		}
		longest = max(longest, run)
	}
	took := time.Duration(longest) * j.r.Bin
	return report.Claim{
		Claim: "no more than one base is missing" + during(c.Phase), Bound: "except for " + duration(c.Within),
		Measured: "except for " + duration(took), Kept: w.len() > 0 && took <= c.Within,
	}
}
