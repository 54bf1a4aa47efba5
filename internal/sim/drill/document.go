package drill

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/report"
)

const budgetKind, keyLimitKind = "budget", "key limit"

const legend = `origin: the rate during the fault or, for a key limit, the requests of the busiest key.
central: the same figure with one central limiter.
fullest window: the window that came closest to the bound that the manual guarantees.
first class: the part of its requests that was served. Without classes, these are other visitors than the flood.`

// Text writes the tables, and then the findings and the verdict.
func (r *Report) Text(w io.Writer) error {
	d := r.document()
	d.Add(report.Section{Note: strings.Join(append(r.advice(), r.verdict()), "\n")})
	return d.Text(w)
}

// HTML writes a page that begins with the verdict and the findings, and has a chart for each limit and phase.
func (r *Report) HTML(w io.Writer) error {
	d := r.document()
	d.Sections = slices.Insert(d.Sections, 0, report.Section{Title: r.verdict(), Note: strings.Join(r.advice(), "\n\n")})
	return d.HTML(w)
}

func (r *Report) document() report.Document {
	d := report.Document{Title: "Subak drill"}
	var phases []string
	for _, ph := range r.Phases {
		phases = append(phases, ph.Name+": "+ph.Title)
	}
	d.Add(report.Section{
		Title: "Phases",
		Note: fmt.Sprintf("Nodes: %s. Longest round trip: %d ms. Each fault lasts %.0f s, under a flood at all nodes.\n%s",
			strings.Join(r.Nodes, ", "), r.RoundTripMS, r.FaultSeconds, "  "+strings.Join(phases, "\n  ")),
	})
	if len(r.Notes) > 0 {
		d.Add(report.Section{Title: "Differences from the file", Note: strings.Join(r.Notes, "\n")})
	}
	for _, l := range r.Limits {
		d.Add(l.table(), report.Section{Plots: l.plots(r.FaultSeconds), PageOnly: true})
	}
	d.Add(report.Section{Note: legend})
	return d
}

func (r *Report) verdict() string {
	if r.OK {
		return "Passed: every limit was kept, and every first class got what it is guaranteed."
	}
	return "FAILED: a limit was exceeded, or a first class got less than it is guaranteed."
}

func (r *Report) advice() (lines []string) {
	for _, f := range r.Findings {
		label, also, setting := "Note", "", ""
		if f.Broken {
			label = "BROKEN"
		}
		if len(f.Phases) > 1 {
			also = " (also " + strings.Join(f.Phases[1:], ", ") + ")"
		}
		if f.Setting != "" {
			setting = " Setting: " + f.Setting + "."
		}
		lines = append(lines, fmt.Sprintf("%s: %s, phase %s%s: %s.%s", label, f.Limit, f.Phases[0], also, f.Text, setting))
	}
	return lines
}

func (l *LimitReport) table() report.Section {
	t := report.Table{{"phase", "result", "origin", "central", "fullest window", "first class", "central"}}
	for _, r := range l.Results {
		w := r.Fullest
		origin, central := api.RateWords(r.Rate, l.Unit), api.RateWords(r.CentralRate, l.Unit)
		if l.Kind == keyLimitKind {
			origin, central = report.Count(float64(w.Units)), report.Count(float64(r.CentralFullest.Units))
		}
		fullest := fmt.Sprintf("%s of %s in %2.0f s", report.Count(float64(w.Units)), report.Count(float64(w.Bound)), w.Seconds)
		t.Add(r.Phase, report.Mark(!r.broken()), origin, central, fullest, r.served(), r.servedByCentral())
	}
	return report.Section{Title: fmt.Sprintf("%s%s %s: %s", strings.ToUpper(l.Kind[:1]), l.Kind[1:], l.Name, l.Limit), Table: t, Left: []int{1}}
}

func (l *LimitReport) plots(faultSeconds float64) (plots []report.Plot) {
	points := func(rates []float64) (all []report.Point) {
		for second, rate := range rates {
			all = append(all, report.Point{X: float64(second) + 0.5 - lead.Seconds(), Y: rate})
		}
		return all
	}
	from := int(lead.Seconds()) // the stored tokens that the lead uses up would flatten the rest
	for _, r := range l.Results {
		plots = append(plots, report.Plot{
			Title: r.Phase + ": rate at the origin", Width: 340, Height: 140,
			X:     report.Axis{Title: "seconds since the phase began"},
			Y:     report.Axis{Max: 1.25 * max(slices.Max(r.origin[from:]), slices.Max(r.central[from:])), Format: func(v float64) string { return api.RateWords(v, l.Unit) }},
			Spans: []report.Span{{To: faultSeconds, Ink: report.Grey}},
			Series: []report.Series{
				{Name: "central limiter", Style: report.Dashed, Points: points(r.central)},
				{Name: "Subak", Ink: report.Colour(0), Points: points(r.origin)},
				{Name: "first class", Ink: report.Colour(1), Points: points(r.visitors)},
			},
		})
	}
	return plots
}
