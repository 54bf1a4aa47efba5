package checker

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

func faster(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{fmt.Sprintf("the mean latency%s is below that of %s", during(c.Phase), c.Than), "at most " + part(c.Most)}
	own, other := j.r.MeanLatencies()[c.Phase], j.r.Earlier[evidence.Variant(c.Than)][c.Phase]
	if own == 0 || other == 0 {
		return stmt.untested("it needs responses in this run and in a run of %s before it", c.Than)
	}
	ratio := float64(own) / float64(other)
	return stmt.verdict(ratio <= fraction(c.Most), "%s: %s against %s", percent(ratio), duration(own), duration(other))
}

func arrivals(b *evidence.Backend, w span) float64 { return total([][]uint32{b.Arrivals}, []int{0}, w) }

func capacityKept(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{fmt.Sprintf("no backend got more than its capacity in any %v%s", c.Within, during(c.Phase)), "at most 100 %"}
	phase, bins := j.phase(c.Phase), max(1, j.bin(c.Within))
	highest, where := 0.0, ""
	for _, b := range j.r.Backends {
		for w := (span{phase.from, phase.from + bins}); w.to <= phase.to; w = (span{w.from + 1, w.to + 1}) {
			if used := arrivals(&b, w) / j.seconds(w) / b.Capacity; used > highest {
				highest, where = used, b.Name
			}
		}
	}
	if highest == 0 {
		return stmt.untested("nothing reached a backend")
	}
	return stmt.verdict(highest <= 1, "%s", percent(highest)+" at "+where)
}

func ejected(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"requests to the dead backend stop until it is back", "within " + duration(c.Within)}
	f, _ := j.s.FaultNamed(c.Fault)
	band, _ := j.band(c.Fault)
	dead := j.spanOf(band.From, band.To)
	before := 0.0
	after := 0.0
	var last time.Duration
	for _, b := range j.r.Backends {
		if !slices.Contains(f.Nodes, b.Name) {
			continue
		}
		before, after = before+arrivals(&b, span{0, dead.from}), after+arrivals(&b, span{dead.to, j.bins()})
		for k := dead.from; k < dead.to; k++ {
			if at(b.Arrivals, k) > 0 {
				last = max(last, j.since(band.From, k+1))
			}
		}
	}
	if before == 0 {
		return stmt.untested("it had no requests before")
	}
	return stmt.verdict(last <= c.Within && (after > 0 || f.End() >= j.r.Length), "none after %s, %s since its return", duration(last), count(int64(after)))
}
