package routing

import (
	"fmt"

	"github.com/subak-io/subak/internal/sim/report"
)

func (r *Report) methodSections() []report.Section {
	ratios := report.Section{
		Title: "Mean latency as a multiple of the central optimum's",
		Note:  fmt.Sprintf("Age of rows in ticks: %d. Each rival has its best setting. A refusal counts as a timeout.", r.Stale),
		Table: r.grid(func(x Result) string { return fmt.Sprintf("%.3f", x.Ratio) }),
	}
	if r.WhatIf != "" {
		ratios.Title += ", with the what-if"
	}
	optimum := []string{"optimum"}
	for _, o := range r.Outcomes {
		optimum = append(optimum, ms(o.Optimum.Latency))
	}
	ratios.Table.Add(optimum...)
	overload := report.Section{Title: "Most ticks in a row with a backend above its capacity", Table: r.grid(func(x Result) string { return fmt.Sprint(x.Overload) })}
	methods := report.Section{Title: "Methods", Table: report.Table{{"method", "how it chooses"}}, Left: []int{1}, PageOnly: true}
	for _, m := range r.Methods {
		methods.Table.Add(m.Name, m.Title)
	}
	all := []report.Section{ratios, overload, methods}
	for _, o := range r.Outcomes {
		all = append(all, r.scenario(o))
	}
	return all
}

// grid has a row for each method and a column for each scenario.
func (r *Report) grid(cell func(Result) string) report.Table {
	t := report.Table{{"method"}}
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

func (r *Report) scenario(o Outcome) report.Section {
	s := report.Section{
		Title: o.Name + ": " + o.Title, Left: []int{5}, PageOnly: len(r.Outcomes) > 1,
		Note: fmt.Sprintf("Locations: %d. Backends: %d. Seeds: %d. The budget refuses %.1f %% before any method.",
			len(o.Network.Locations), len(o.Network.Backends), o.Seeds, 100*o.Shed),
		Table: report.Table{{"method", "latency", "multiple", "peak utilization", "refused", "best setting"}},
	}
	const axis = "tick of 200 ms, first seed"
	latency, peak := report.Plot{Title: "Mean latency, ms", X: report.Axis{Title: axis}, Y: report.Axis{Log: true}}, report.Plot{Title: "Utilization of the fullest backend", X: report.Axis{Title: axis}}
	add := func(x Result, line report.Series) {
		s.Table.Add(x.Method, ms(x.Latency), fmt.Sprintf("%.3f", x.Ratio), percent(x.Peak), fmt.Sprintf("%.2f %%", 100*x.Refused), x.Setting)
		line.Name, line.Points = x.Method, report.Along(x.Latencies, func(seconds float64) float64 { return 1000 * seconds })
		latency.Series = append(latency.Series, line)
		line.Points = report.Along(x.Peaks, func(u float64) float64 { return u })
		peak.Series = append(peak.Series, line)
	}
	for k, x := range o.Results {
		line := report.Series{Ink: report.Ink(len(o.Results) - k), Style: report.Thin}
		if r.Methods[k].Ours {
			line.Style = report.Line
		}
		add(x, line)
	}
	add(o.Optimum, report.Series{Style: report.Dashed})
	s.Plots = []report.Plot{latency, peak}
	return s
}
