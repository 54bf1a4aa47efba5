// Package show writes measurements as tables, JSON and a chart.
package show

import (
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// columns gives the table heading and display unit of each metric. A figure is divided by per to
// convert it to that unit. The Value metric uses its expectation's unit.
var columns = [measure.Metrics]struct {
	head, unit string
	per        float64
}{
	measure.Nanos: {"time", "ns", 1},
	measure.Rate:  {"rate", "/s", 1},
	measure.CPU:   {"CPU each", "us", 1000},
	measure.Busy:  {"cores busy", "", 1},
	measure.Mid:   {"p50", "us", 1000},
	measure.Tail:  {"p99", "us", 1000},
	measure.Value: {"", "", 1},
}

// Case writes the medians of a case's sides and the results of its expectations.
func Case(w io.Writer, c *measure.Case, f measure.Figures, results []measure.Result) {
	var t report.Table
	for i, s := range c.Sides {
		row := []string{"  " + s.Name}
		for _, m := range c.Show {
			row = append(row, measure.Figure(measure.Median(f.Over(i, m))/columns[m].per, unitOf(c, i, m)))
		}
		t.Add(row...)
	}
	head := []string{""}
	for _, m := range c.Show {
		head = append(head, columns[m].head)
	}
	if strings.Join(head, "") != "" {
		t = append(report.Table{head}, t...)
	}
	fmt.Fprint(w, t.Text(""))
	Expectations(w, results)
}

// unitOf is the unit in which a side's metric is shown.
func unitOf(c *measure.Case, side int, m measure.Metric) string {
	for _, cl := range c.Expectations {
		if cl.Side == side && cl.Metric == m && m == measure.Value {
			return cl.Unit
		}
	}
	return columns[m].unit
}

// Summary writes a table of the expectations that have a bound.
func Summary(w io.Writer, results []measure.Result) {
	var bounded []measure.Result
	for _, r := range results {
		if r.Expectation.Sense != measure.NoBound {
			r.Why = "" // already printed with the case
			bounded = append(bounded, r)
		}
	}
	Expectations(w, bounded)
}

// Expectations writes a table of expectations and their results.
func Expectations(w io.Writer, results []measure.Result) {
	var t report.Table
	for _, r := range results {
		spread := ""
		if low, high := r.Spread(); len(r.Rounds) > 1 && !math.IsNaN(low) {
			spread = fmt.Sprintf("(%s to %s)", measure.Figure(low, ""), measure.Figure(high, ""))
		}
		c := r.Expectation
		t.Add("  "+r.State.String(), c.ID, measure.Figure(r.Value, c.Unit), c.BoundText(), goal(r), spread, strings.TrimSuffix(c.What+": "+r.Why, ": "))
	}
	fmt.Fprint(w, t.Text("", 1, 3, 4, 5, 6))
}

// goal returns the goal of a result, and whether it was met if there is a verdict.
func goal(r measure.Result) string {
	switch met, judged := r.GoalMet(); {
	case met:
		return r.Expectation.GoalText() + " met"
	case judged:
		return r.Expectation.GoalText() + " NOT MET"
	}
	return r.Expectation.GoalText()
}

// Chart draws the expectations that are ratios and have a bound: a bar for the measured value, a
// line for the range over all rounds, and a ring at the regression bound. The label states the goal.
func Chart(w io.Writer, title string, results []measure.Result) error {
	const width, rowHeight = 900, 26 // pixels
	p := report.Plot{Title: title, Width: width, X: report.Axis{Max: 1}}
	kept, short := report.Series{Name: "ok", Style: report.Bars, Ink: report.Colour(2)}, report.Series{Name: "short", Style: report.Bars, Ink: report.Red}
	bounds := report.Series{Name: "bound", Style: report.Rings}
	for _, r := range results {
		if r.Expectation.Relation != measure.Ratio || r.Expectation.Sense == measure.NoBound || r.State == measure.Missing {
			continue
		}
		row, bars := float64(len(p.Y.Names)), &kept
		if r.State == measure.Short {
			bars = &short
		}
		low, high := r.Spread()
		bars.Points = append(bars.Points, report.Point{X: r.Value, Y: row})
		bounds.Points = append(bounds.Points, report.Point{X: r.Expectation.Bound(), Y: row})
		p.Series = append(p.Series, report.Series{Points: []report.Point{{X: low, Y: row}, {X: high, Y: row}}})
		p.Y.Names = append(p.Y.Names, fmt.Sprintf("%s (%s) %s", measure.Figure(r.Value, ""), goal(r), r.Expectation.ID))
		p.X.Max = max(p.X.Max, 1.05*high, 1.05*r.Expectation.Bound())
	}
	p.Series, p.Height = append([]report.Series{kept, short, bounds}, p.Series...), rowHeight*float64(len(p.Y.Names))
	_, err := io.WriteString(w, p.SVG())
	return err
}
