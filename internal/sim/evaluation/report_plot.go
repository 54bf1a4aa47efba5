package evaluation

import (
	"io"
	"math"

	"github.com/subak-io/subak/internal/sim/report"
)

// HTML writes a page with plots, the tables and the checks of the expected results.
func (r *Report) HTML(w io.Writer) error {
	lag := r.Settings.Lags[0]
	d := report.Document{Title: "Ways to share a budget, and what they serve"}
	d.Add(report.Section{Note: r.about(), Plots: []report.Plot{
		r.bars("First class served, % of its demand", high, lag), r.bars("All demand served, %", all, lag),
	}})
	d.Add(r.tables()...)
	d.Add(r.verdict()...)
	return d.HTML(w)
}

// maxBars limits the number of methods in a plot, because more colours are hard to distinguish.
const maxBars = int(report.Red)

// shown returns the methods to plot: all if they fit, otherwise the most important.
func (r *Report) shown() []Name {
	if len(r.Methods) <= maxBars {
		return r.Methods
	}
	var some []Name
	for _, want := range []string{"static", "class-first", "pool-first", "insurance10", "revocable", "protect50", "lp2", "oracle"} {
		for _, m := range r.Methods {
			if m.Name == want {
				some = append(some, m)
			}
		}
	}
	if len(some) == 0 {
		return r.Methods[:maxBars]
	}
	return some
}

// bars plots a figure of every case, a bar for each method.
func (r *Report) bars(title string, of func(*Line) float64, lag int) report.Plot {
	p := report.Plot{Title: title + ", " + describeLag(lag), Y: report.Axis{Max: 100, Format: report.Unit(" %")}, Width: 960, Height: 260}
	for _, c := range r.Cases {
		p.X.Names = append(p.X.Names, c.Name)
	}
	for k, m := range r.shown() {
		p.Series = append(p.Series, report.Series{Name: m.Title, Style: report.Bars, Ink: report.Ink(k + 1), Points: report.Along(r.Cases, func(c Name) float64 {
			return math.Round(10*r.figure(c.Name, m.Name, lag, of)) / 10
		})})
	}
	return p
}
