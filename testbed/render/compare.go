package render

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// variantSection compares the variants of a scenario by the load on the origin and the fraction of
// requests served.
func variantSection(g []evidence.Outcome) report.Section {
	t := report.Table{{"variant", "bound", "worst 1 s: arrivals and bound", "worst 10 s", "peak 10 s mean, relative to the limit", "time above the 10 s bound"}}
	for _, class := range g[0].Run.Classes {
		t[0] = append(t[0], class+" served")
	}
	t[0] = append(t[0], "total admitted")
	for i := range g {
		r := &g[i].Run
		long, peak := above(r)
		row := []string{
			string(r.Variant), report.Mark(r.Origin.Bound.OK()), fullest(r, second), fullest(r, 10*second),
			report.Percent(peak, top(limits(r))), report.Seconds(long),
		}
		for k := range r.Classes {
			s := loadOf(r, k, load.AllPhases)
			row = append(row, percent(s.Admitted, s.Offered))
		}
		t.Add(append(row, count(r.Load.Total().Admitted))...)
	}
	return report.Section{Title: "Comparison with the baselines", Table: t, Minor: true}
}

// fullest describes the time window of the given length that had the most arrivals, relative to its
// bound.
func fullest(r *evidence.Run, window time.Duration) string {
	b, ok := result(r, window)
	if !ok {
		return "–"
	}
	text := count(b.Peak) + " of " + count(b.Bound)
	if b.Margin < 0 {
		text += " (+" + percent(-b.Margin, b.Bound) + ")"
	}
	return text
}

// contentionSections compares the runs of demand traces with the simulator's results, in one
// section per topology.
func contentionSections(outcomes []evidence.Outcome) (all []report.Section) {
	simulated := slices.DeleteFunc(slices.Clone(outcomes), func(o evidence.Outcome) bool { return o.Simulated == nil })
	for _, g := range groupBy(simulated, func(r *evidence.Run) string { return r.Topology }) {
		t := report.Table{{"scenario", "high class", "legitimate low", "low class", "all", "idle", "above budget"}}
		for i := range g {
			r := &g[i].Run
			real, sim := scoreOf(r), g[i].Simulated
			t.Add(fmt.Sprintf("%s (%s)", r.Title, r.Variant), pair(real.High, sim.High), pair(real.Legit, sim.Legit),
				pair(real.Low, sim.Low), pair(real.Total, sim.Total), pair(real.Idle, sim.Idle), pair(real.Over, sim.Over))
		}
		all = append(all, report.Section{
			Title: "Contention, " + g[0].Run.Topology + ": real processes beside the simulator", Table: t,
			Note: "In percent, real and then simulated: of the demand that was served, and of the budget that was unused although all of it " +
				"was in demand. Above budget is the origin's excess over the bound, and the simulated nodes' over the limit.",
		})
	}
	return all
}

func pair(real, simulated float64) string {
	text := func(v float64) string {
		if v < 0 {
			return "–"
		}
		return report.Decimal(v)
	}
	return text(real) + ", " + text(simulated)
}

// scoreOf computes how well a run served its demand. Figures for which the run has no data are
// negative.
func scoreOf(r *evidence.Run) contention.Score {
	part := func(admitted, offered float64) float64 {
		if offered <= 0 {
			return -1
		}
		return 100 * admitted / offered
	}
	served := func(c load.Cell) float64 { return part(float64(c.Admitted), float64(c.Offered-c.Away)) }
	class := func(k int) float64 { return served(r.Load.Sum(k*len(r.Nodes), (k+1)*len(r.Nodes), load.AllPhases)) }
	score := contention.Score{
		High: class(0), Low: class(len(r.Classes) - 1), Legit: part(r.LegitAdmitted, r.LegitOffered), Total: served(r.Load.Total()), Idle: idle(r),
	}
	for _, b := range r.Origin.Bound.Results {
		score.Over = max(score.Over, part(float64(-b.Margin), float64(b.Bound)))
	}
	return score
}

// idle returns the percentage of the budget left unused during seconds whose demand reached it,
// or -1 if there were no such seconds.
func idle(r *evidence.Run) float64 {
	offered, admitted := newSeries(r.Bin), newSeries(r.Bin)
	for i := range r.Series {
		offered.add(r.Series[i].Offered...)
		admitted.add(r.Series[i].Admitted...)
	}
	asked := offered.window(second)
	used := admitted.window(second)
	steps := limits(r)
	var whole, got float64
	for i, v := range asked.values {
		if budget := level(steps, asked.end(i)); v >= budget && i < len(used.values) {
			whole, got = whole+budget, got+min(used.values[i], budget)
		}
	}
	if whole <= 0 {
		return -1
	}
	return 100 * (1 - got/whole)
}
