package routing

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/sim/report"
)

// earlyIterations is the number of iterations that the linear plots show. Later iterations change
// too little to be visible.
const earlyIterations = 100

func paperSection(p *Paper) report.Section {
	s := report.Section{
		Title: "The paper's price iteration: 4 sources, 3 servers, load 0.7",
		Note: fmt.Sprintf("%d iterations with step %g (safe below %.3f); within 1e-6 of the optimum after %d.", len(p.Iterations)-1, p.Step, p.SafeStep,
			slices.IndexFunc(p.Iterations, func(s State) bool { return p.Gap(s) <= 1e-6 })),
		Table: report.Table{{"", "centralized", "distributed"}},
	}
	row := func(name, format string, of func(State) float64) {
		s.Table.Add(name, fmt.Sprintf(format, of(p.Centralized)), fmt.Sprintf(format, of(p.Distributed)))
	}
	// course adds one measured quantity to the table, and plots it over the iterations, with its
	// optimal value as a dashed line.
	course := func(to *report.Plot, name, label string, of func(State) float64) {
		row(name, "%.6f", of)
		ink, best := report.Colour(len(to.Series)/2), of(p.Centralized)
		to.Series = append(to.Series,
			report.Series{Name: label, Ink: ink, Points: report.Along(p.Iterations[:earlyIterations+1], of)},
			report.Series{Ink: ink, Style: report.Dashed, Points: []report.Point{{Y: best}, {X: earlyIterations, Y: best}}})
	}
	const axis = "iteration (dashed: centralized)"
	objective := report.Plot{Title: "Objective", X: report.Axis{Title: axis}}
	load := report.Plot{Title: "Utilization", X: report.Axis{Title: axis}}
	delay := report.Plot{Title: "Mean delay, s", X: report.Axis{Title: axis}}
	course(&objective, "objective", "distributed", func(s State) float64 { return s.Objective })
	row("above the dual bound by", "%.1e", p.Gap)
	for j := range p.Centralized.Utilization {
		name := fmt.Sprint("server ", j+1)
		course(&load, "utilization of "+name, name, func(s State) float64 { return s.Utilization[j] })
	}
	for i := range p.Centralized.Delay {
		name := fmt.Sprint("source ", i+1)
		course(&delay, "delay of "+name+", s", name, func(s State) float64 { return s.Delay[i] })
	}
	row("spread of marginal costs of used routes", "%.1e", func(s State) float64 { return s.Spread })
	row("extra cost of the best unused route", "%.4f", func(s State) float64 { return s.Margin })
	gap := report.Plot{Title: "Objective above the dual bound, relative", X: report.Axis{Title: "iteration"}, Y: report.Axis{Log: true}, Series: []report.Series{{Name: "distributed", Ink: 1, Points: report.Along(p.Iterations, p.Gap)}}}
	s.Plots = []report.Plot{objective, gap, load, delay, wardrop("centralized", p.Centralized), wardrop("distributed", p.Distributed)}
	return s
}

func wardrop(name string, s State) report.Plot {
	p := report.Plot{Title: "Wardrop check, " + name + ": marginal cost, s", X: report.Axis{Title: "source (filled: used route; hollow: unused)"}}
	for j := range s.Utilization {
		used, unused := report.Series{Name: fmt.Sprint("server ", j+1), Ink: report.Colour(j), Style: report.Dots}, report.Series{Ink: report.Colour(j), Style: report.Rings}
		for i, costs := range s.Cost {
			to := &unused
			if s.Used[i][j] {
				to = &used
			}
			to.Points = append(to.Points, report.Point{X: float64(i+1) + 0.12*float64(j-1), Y: costs[j]})
		}
		p.Series = append(p.Series, used, unused)
	}
	return p
}
