package report

import (
	"fmt"

	"github.com/subak-io/subak/internal/sim/routing"
	"github.com/subak-io/subak/internal/sim/tabular"
)

func (r *Report) methodSections() []section {
	ratios := section{
		Title: "Mean latency as a multiple of the central optimum's",
		Note:  fmt.Sprintf("Age of rows in ticks: %d. Each rival has its best setting. A refusal counts as a timeout.", r.Stale),
		Table: r.grid(func(x routing.Result) string { return fmt.Sprintf("%.3f", x.Ratio) }),
	}
	if r.WhatIf != "" {
		ratios.Title += ", with the what-if"
	}
	optimum := []string{"optimum"}
	for _, o := range r.Outcomes {
		optimum = append(optimum, ms(o.Optimum.Latency))
	}
	ratios.Table.Add(optimum...)
	overload := section{Title: "Most ticks in a row with a backend above its capacity", Table: r.grid(func(x routing.Result) string { return fmt.Sprint(x.Overload) })}
	methods := section{Title: "Methods", Table: tabular.Table{{"method", "how it chooses"}}, Left: []int{1}, pageOnly: true}
	for _, m := range r.Methods {
		methods.Table.Add(m.Name, m.Title)
	}
	all := []section{ratios, overload, methods}
	for _, o := range r.Outcomes {
		all = append(all, r.scenario(o))
	}
	return all
}

// grid has a row for each method and a column for each scenario.
func (r *Report) grid(cell func(routing.Result) string) tabular.Table {
	t := tabular.Table{{"method"}}
	for _, m := range r.Methods {
		t.Add(m.Name)
	}
	for _, o := range r.Outcomes {
		t[0] = append(t[0], o.Name)
		for k, result := range o.Results {
			t[k+1] = append(t[k+1], cell(result))
		}
	}
	return t
}

func (r *Report) scenario(o routing.Outcome) section {
	s := section{
		Title: o.Name + ": " + o.Title, Left: []int{5}, pageOnly: len(r.Outcomes) > 1,
		Note: fmt.Sprintf("Locations: %d. Backends: %d. Seeds: %d. The budget refuses %.1f %% before any method.",
			len(o.Network.Locations), len(o.Network.Backends), o.Seeds, 100*o.Shed),
		Table: tabular.Table{{"method", "latency", "multiple", "peak utilization", "refused", "best setting"}},
	}
	const axis = "tick of 200 ms, first seed"
	latency, peak := plot{Title: "Mean latency, ms", Axis: axis, log: true}, plot{Title: "Utilization of the fullest backend", Axis: axis}
	add := func(x routing.Result, line series) {
		s.Table.Add(x.Method, ms(x.Latency), fmt.Sprintf("%.3f", x.Ratio), percent(x.Peak), fmt.Sprintf("%.2f %%", 100*x.Refused), x.Setting)
		line.Name, line.points = x.Method, along(x.Latencies, func(seconds float64) float64 { return 1000 * seconds })
		latency.Series = append(latency.Series, line)
		line.points = along(x.Peaks, func(u float64) float64 { return u })
		peak.Series = append(peak.Series, line)
	}
	for k, x := range o.Results {
		line := series{Ink: len(o.Results) - k, Style: "thin"}
		if r.Methods[k].Ours {
			line.Style = ""
		}
		add(x, line)
	}
	add(o.Optimum, series{Style: "dashed"})
	s.Plots = []plot{latency, peak}
	return s
}
