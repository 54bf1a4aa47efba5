package checker

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/scenario"
)

const megabyte = 1_000_000

// counter checks the sum of a Prometheus counter over nodes.
func counter(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{c.Counter, "at least " + count(c.Count)}
	sum, known := 0.0, false
	for _, i := range j.nodes(c.Nodes) {
		v, ok := j.r.Series[i].Counters[c.Counter]
		sum, known = sum+v, known || ok
	}
	if !known {
		return stmt.untested("no node has this counter")
	}
	return stmt.verdict(sum >= float64(c.Count), "%s", count(int64(sum)))
}

// memory checks the peak resident memory of the node that used the most.
func memory(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"resident memory of a node", fmt.Sprintf("at most %d MB", c.Count)}
	worst, most := highest(j.nodes(nil), func(i int) float64 { return float64(slices.Max(slices.Concat(j.r.Series[i].RSS, []int64{0}))) })
	if most == 0 {
		return stmt.untested("none was measured")
	}
	return stmt.verdict(most <= float64(c.Count*megabyte), "%.1f MB at %s", most/megabyte, j.r.Nodes[worst])
}

// referenceCost is the CPU time of a bare HTTP request on the core for which CPU expectations are
// written. Measurements from a slower core are scaled down in proportion.
const referenceCost = 60 * time.Microsecond

// cpu checks the CPU usage of the busiest node.
func cpu(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"CPU use of a node" + during(c.Phase), "at most " + part(c.Most)}
	worst, most := highest(j.nodes(nil), func(i int) float64 { return j.coreUse(i, j.phase(c.Phase)) })
	if most == 0 {
		return stmt.untested("none was measured")
	}
	measured := fmt.Sprintf("%.2f %% at %s", 100*most, j.r.Nodes[worst])
	if cost := j.r.Machine.Cost; cost > referenceCost {
		most *= float64(referenceCost) / float64(cost)
		measured += fmt.Sprintf(", which is %.2f %% of the reference core", 100*most)
	}
	return stmt.verdict(most <= fraction(c.Most), "%s", measured)
}

// gossipSent checks the bytes/s that a node sends to its peers. If c.Count is 0, it only reports
// the figure.
func gossipSent(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"gossip sent by a node" + during(c.Phase), "reported"}
	if c.Count > 0 {
		stmt.bound = fmt.Sprintf("at most %s bytes/s", count(c.Count))
	}
	w := j.phase(c.Phase)
	sum := 0.0
	worst, most := highest(j.nodes(nil), func(i int) float64 {
		sent := j.r.Series[i].GossipSent
		per := float64(at(sent, w.to-1)-at(sent, w.from)) / j.seconds(span{w.from + 1, w.to})
		sum += per
		return per
	})
	if w.len() < 2 || most == 0 {
		return stmt.untested("none was measured")
	}
	return stmt.verdict(c.Count == 0 || most <= float64(c.Count), "%s bytes/s, mean %s; most at %s", count(int64(most)), count(int64(sum/float64(len(j.r.Nodes)))), j.r.Nodes[worst])
}
