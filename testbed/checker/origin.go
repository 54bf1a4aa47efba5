package checker

import (
	"fmt"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/scenario"
)

// At most one in slowArrivalsOneIn arrivals may be excluded from the bound check because its
// transit time exceeded the allowed spread.
const slowArrivalsOneIn = 100

// fullest returns the maximum number of requests offered in any one second.
func (j *checker) fullest() float64 {
	second := j.second()
	sum, most := 0.0, 0.0
	all, classes := j.nodes(nil), j.classes("")
	offered := make([]float64, j.bins())
	for b := range offered {
		for _, i := range all {
			offered[b] += total(j.r.Series[i].Offered, classes, span{b, b + 1})
		}
		sum += offered[b]
		if b >= second {
			sum -= offered[b-second]
		}
		most = max(most, sum)
	}
	return most
}

// boundKept checks that the arrivals at the origin stayed within the bound, in time windows of all
// lengths.
func boundKept(j *checker, _ *scenario.Expectation) []report.Claim {
	o := &j.r.Origin
	worst := o.Bound.Worst()
	stmt := statement{"the origin never received more than the bound", fmt.Sprintf("at most %s in %v", count(worst.Bound), worst.Window)}
	switch fullest := j.fullest(); {
	case o.Bound.Total == 0:
		stmt.bound = "the bound"
		return one(stmt.untested("nothing reached the origin"))
	case fullest <= float64(j.r.Limit):
		return one(stmt.untested("at most %s in a second were offered, the limit is %s", count(int64(fullest)), rate(float64(j.r.Limit))))
	case o.Slower*slowArrivalsOneIn > uint64(o.Bound.Total):
		return one(stmt.verdict(false, "inconclusive: %s of %s arrivals were in transit for more than %s", count(int64(o.Slower)), count(o.Bound.Total+int64(o.Slower)), duration(o.Spread)))
	}
	v := stmt.verdict(o.Bound.OK(), "%s in the busiest %v", count(worst.Peak), worst.Window)
	if worst.OK() && !o.Bound.LevelOK {
		v.Measured = fmt.Sprintf("a window of another length has %s more than its part of the limit", count(o.Bound.Level))
		v.Bound = "at most " + count(o.Bound.LevelMax)
	}
	return one(v)
}

// boundBroken checks by how much a baseline variant exceeded the bound in its worst window.
func boundBroken(j *checker, c *scenario.Expectation) []report.Claim {
	stmt := statement{fmt.Sprintf("%s lets more than the bound through", j.r.Variant), "above the bound by at least " + part(c.Least)}
	if fullest, most := j.fullest(), float64(j.r.Limit); fullest <= most*(1+fraction(c.Least)) {
		return one(stmt.untested("at most %s in a second were offered, the limit is %s", count(int64(fullest)), rate(most)))
	}
	worst := furthest(j.r.Origin.Bound.Results)
	above := float64(worst.Peak-worst.Bound) / max(1, float64(worst.Bound))
	v := stmt.verdict(worst.Bound > 0 && beyond(worst, int64(c.Least)), "%s above: %s in %v where %s are allowed", percent(above), count(worst.Peak), worst.Window, count(worst.Bound))
	if worst.OK() {
		v.Measured = fmt.Sprintf("never above: %s in the busiest %v", count(worst.Peak), worst.Window)
	}
	return one(v)
}

// beyond reports whether a window exceeds its bound by at least ppm millionths. Request counts
// times a million stay far below 2^63.
func beyond(r bound.Result, ppm int64) bool {
	return (r.Peak-r.Bound)*int64(config.Whole) >= r.Bound*ppm
}

// furthest returns the window with the highest ratio of peak to bound.
func furthest(results []bound.Result) (worst bound.Result) {
	for _, r := range results {
		if r.Bound > 0 && (worst.Bound == 0 || (r.Peak-r.Bound)*worst.Bound > (worst.Peak-worst.Bound)*r.Bound) {
			worst = r
		}
	}
	return worst
}
