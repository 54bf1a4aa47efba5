package checker

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// reaction checks how quickly a node's share follows each step increase in demand.
func reaction(j *checker, c *scenario.Expectation) []report.Claim {
	stmt := statement{evidence.StepExpectation + "mean", "at most " + duration(c.Within)}
	planned := 0
	for _, p := range j.s.Phases {
		if strings.HasPrefix(p.Name, "step ") {
			planned++
		}
	}
	const least = 1.2 // the lowest ratio of target to previous share that counts as a step
	var took []time.Duration
	never := 0
	for _, s := range j.r.Steps {
		switch {
		case s.Target < least*s.Before:
			return one(stmt.untested("the step at %s is from %s to %s only", duration(s.At), rate(s.Before), rate(s.Target)))
		case s.Took < 0:
			never++
		default:
			took = append(took, s.Took)
		}
	}
	if len(j.r.Steps) < planned || planned == 0 {
		return one(stmt.untested("%d of %d steps were timed", len(j.r.Steps), planned))
	}
	if never > 0 {
		return one(stmt.verdict(false, "%d of %d never did", never, planned))
	}
	slices.Sort(took)
	var sum time.Duration
	for _, d := range took {
		sum += d
	}
	mean, p95 := sum/time.Duration(len(took)), quantile(took, 95)
	out := one(stmt.verdict(mean <= c.Within, "%s over %d steps, the slowest %s", duration(mean), len(took), duration(took[len(took)-1])))
	if c.P95 > 0 {
		out = append(out, report.Claim{
			Claim: evidence.StepExpectation + "95th percentile", Measured: duration(p95),
			Bound: "at most " + duration(c.P95), Kept: p95 <= c.P95,
		})
	}
	return out
}

// quantile returns the q-th percentile of d by nearest rank. d must be sorted.
func quantile(d []time.Duration, q int) time.Duration {
	return d[max(0, (len(d)*q+99)/100-1)]
}

// steady checks how far each node's share deviates from its median.
func steady(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"shares stay near their medians" + during(c.Phase), "within " + part(c.Most)}
	w := j.phase(c.Phase)
	seen := false
	worst, far := highest(j.nodes(c.Nodes), func(i int) float64 {
		var shares []float64
		for b := w.from; b < w.to; b++ {
			if j.up(i, b) {
				shares = append(shares, at(j.r.Series[i].Share, b))
			}
		}
		slices.Sort(shares)
		median := at(shares, len(shares)/2)
		if median == 0 {
			return 0
		}
		seen = true
		return max(shares[len(shares)-1]-median, median-shares[0]) / median
	})
	if !seen {
		return stmt.untested("no node had a share")
	}
	return stmt.verdict(far <= fraction(c.Most), "%s", percent(far)+" at "+j.r.Nodes[worst])
}

// minChange is the fraction of a node's base by which its share must move to count as changed.
const minChange = 0.01

// changes checks how often each node's share changes.
func changes(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"changes of a share by more than 1 % of its base" + during(c.Phase), "at most " + count(c.Count)}
	w := j.phase(c.Phase)
	if w.len() < 2 {
		return stmt.untested("the phase is empty")
	}
	by := map[int]float64{}
	for _, i := range j.nodes(c.Nodes) {
		for b := w.from + 1; b < w.to; b++ {
			by0, by1 := at(j.r.Series[i].Share, b-1), at(j.r.Series[i].Share, b)
			if j.up(i, b-1) && j.up(i, b) && math.Abs(by1-by0) > minChange*j.base(i, b) {
				by[i]++
			}
		}
	}
	worst, _ := highest(j.nodes(nil), func(i int) float64 { return by[i] })
	return stmt.verdict(by[worst] <= float64(c.Count), "%s at %s", count(int64(by[worst])), j.r.Nodes[worst])
}

// latency checks the p99 response time in a phase. No overall distribution is recorded, so it
// averages the p99 of the load streams, weighted by their request counts.
func latency(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"p99 latency" + during(c.Phase), "at most " + duration(c.Within)}
	got, n := j.p99(c.Phase)
	if n == 0 {
		return stmt.untested("there were no responses")
	}
	if c.Versus == "" {
		return stmt.verdict(got <= c.Within, "%s", duration(got))
	}
	was, n := j.p99(c.Versus)
	if n == 0 {
		return stmt.untested("there were no responses during %s", c.Versus)
	}
	return report.Claim{
		Claim: stmt.expectation + " compared with that" + during(c.Versus), Bound: fmt.Sprintf("at most %s more", duration(c.Within)),
		Measured: fmt.Sprintf("%s against %s", duration(got), duration(was)), Kept: got <= was+c.Within,
	}
}

func (j *checker) p99(phase string) (mean time.Duration, answers uint64) {
	at := slices.Index(j.r.Load.Phases, phase)
	var sum float64
	for _, s := range j.r.Load.Streams {
		if at < 0 || at >= len(s.Cells) {
			continue
		}
		c := &s.Cells[at]
		add := func(n uint64, l load.Latency) {
			answers += n
			sum += float64(n) * float64(l.P99)
		}
		add(c.Admitted, c.AdmittedLatency)
		add(c.Refused, c.RefusedLatency)
	}
	if answers == 0 {
		return 0, 0
	}
	return time.Duration(sum / float64(answers)), answers
}
