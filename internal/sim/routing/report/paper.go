package report

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/sim/routing"
	"github.com/subak-io/subak/internal/sim/tabular"
)

// earlyIterations is how many iterations show any movement on a linear scale.
const earlyIterations = 100

func paperSection(p *routing.Paper) section {
	s := section{
		Title: "The paper's price iteration: 4 sources, 3 servers, load 0.7",
		Note: fmt.Sprintf("%d iterations with step %g (safe below %.3f); within 1e-6 of the optimum after %d.", len(p.Course)-1, p.Step, p.SafeStep,
			slices.IndexFunc(p.Course, func(s routing.State) bool { return p.Gap(s) <= 1e-6 })),
		Table: tabular.Table{{"", "centralized", "distributed"}},
	}
	row := func(name, format string, of func(routing.State) float64) {
		s.Table.Add(name, fmt.Sprintf(format, of(p.Centralized)), fmt.Sprintf(format, of(p.Distributed)))
	}
	// course adds a figure to the table and to a plot, with the optimum as a dashed line.
	course := func(to *plot, name, label string, of func(routing.State) float64) {
		row(name, "%.6f", of)
		ink, best := len(to.Series)/2+1, of(p.Centralized)
		to.Series = append(to.Series,
			series{Name: label, Ink: ink, points: along(p.Course[:earlyIterations+1], of)},
			series{Ink: ink, Style: "dashed", points: []point{{0, best}, {earlyIterations, best}}})
	}
	const axis = "iteration (dashed: centralized)"
	objective, load, delay := plot{Title: "Objective", Axis: axis}, plot{Title: "Utilization", Axis: axis}, plot{Title: "Mean delay, s", Axis: axis}
	course(&objective, "objective", "distributed", func(s routing.State) float64 { return s.Objective })
	row("above the dual bound by", "%.1e", p.Gap)
	for j := range p.Centralized.Utilization {
		name := fmt.Sprint("server ", j+1)
		course(&load, "utilization of "+name, name, func(s routing.State) float64 { return s.Utilization[j] })
	}
	for i := range p.Centralized.Delay {
		name := fmt.Sprint("source ", i+1)
		course(&delay, "delay of "+name+", s", name, func(s routing.State) float64 { return s.Delay[i] })
	}
	row("spread of marginal costs of used routes", "%.1e", func(s routing.State) float64 { return s.Spread })
	row("extra cost of the best unused route", "%.4f", func(s routing.State) float64 { return s.Margin })
	gap := plot{Title: "Objective above the dual bound, relative", Axis: "iteration", log: true, Series: []series{{Name: "distributed", Ink: 1, points: along(p.Course, p.Gap)}}}
	s.Plots = []plot{objective, gap, load, delay, wardrop("centralized", p.Centralized), wardrop("distributed", p.Distributed)}
	return s
}

func wardrop(name string, s routing.State) plot {
	p := plot{Title: "Wardrop check, " + name + ": marginal cost, s", Axis: "source (filled: used route; hollow: unused)"}
	for j := range s.Utilization {
		used, unused := series{Name: fmt.Sprint("server ", j+1), Ink: j + 1, Style: "filled"}, series{Ink: j + 1, Style: "hollow"}
		for i, costs := range s.Cost {
			to := &unused
			if s.Used[i][j] {
				to = &used
			}
			to.points = append(to.points, point{float64(i+1) + 0.12*float64(j-1), costs[j]})
		}
		p.Series = append(p.Series, used, unused)
	}
	return p
}
