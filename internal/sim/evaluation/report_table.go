package evaluation

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/sim/report"
)

// view defines one table of the report: which value it shows for every case and method.
type view struct {
	title string
	of    func(*Line) float64
}

func (r *Report) classTitle(k int) string {
	name := fmt.Sprintf("class %d", k+1)
	if k < len(r.Settings.Classes) {
		name = "class " + r.Settings.Classes[k]
	} else if k == 0 {
		name = "first class"
	}
	return name + " served, % of its demand"
}

func (r *Report) views() []view {
	views := []view{{r.classTitle(0), high}}
	if len(r.Lines) > 0 {
		for k := 1; k < len(r.Lines[0].Classes); k++ {
			views = append(views, view{r.classTitle(k), func(l *Line) float64 { return l.Classes[k].Mean }})
		}
	}
	if slices.ContainsFunc(r.Lines, func(l Line) bool {
		return l.Legit.Max > 0 && l.Legit != Figures{Mean: 100, Min: 100, Max: 100}
	}) {
		views = append(views, view{"legitimate part of the last class served, %", legit})
	}
	return append(views, view{"all demand served, %", all}, view{"idle, % of the budget while demand reached it", idle})
}

func (r *Report) maxExcess() (most float64) {
	for i := range r.Lines {
		most = max(most, r.Lines[i].Over)
	}
	return most
}

func (r *Report) about() string {
	text := fmt.Sprintf("%d nodes, budget %s, %d cycles counted", r.Settings.Nodes, r.Settings.Budget, r.Settings.Cycles)
	if len(r.Settings.Seeds) > 1 {
		text += ", mean of the seeds " + strings.Trim(fmt.Sprint(r.Settings.Seeds), "[]")
	}
	if r.Settings.WhatIf != "" {
		text += "; what if: " + r.Settings.WhatIf
	}
	return text
}

func describeLag(lag int) string {
	if lag == 0 {
		return "targets follow the present demand (lag 0)"
	}
	return "targets follow the demand of the cycle before (lag 1)"
}

// grid returns a table with a header, a row for each method and a column for each case. With
// several cases, an extra column shows the mean over the cases or, in a what-if comparison, the
// second case minus the first.
func (r *Report) grid(of func(*Line) float64, lag int) [][]string {
	head := []string{""}
	for _, c := range r.Cases {
		head = append(head, c.Name)
	}
	whatIf := len(r.Cases) > 1 && r.Settings.WhatIf != ""
	if whatIf {
		head = append(head, "change")
	} else if len(r.Cases) > 1 {
		head = append(head, "mean")
	}
	grid := [][]string{head}
	for _, m := range r.Methods {
		row := []string{m.Title}
		for _, c := range r.Cases {
			row = append(row, fmt.Sprintf("%.1f", r.figure(c.Name, m.Name, lag, of)))
		}
		if whatIf {
			row = append(row, fmt.Sprintf("%+.1f", r.figure(r.Cases[1].Name, m.Name, lag, of)-r.figure(r.Cases[0].Name, m.Name, lag, of)))
		} else if len(r.Cases) > 1 {
			row = append(row, fmt.Sprintf("%.1f", r.mean(m.Name, lag, of)))
		}
		grid = append(grid, row)
	}
	return grid
}

const rangeTitle = "first class served by the optima of the two-class LP, which all have the same throughput, %, lag 0"

// rangeGrid returns a table of the minimum and maximum percentage of the first class's demand that
// the optimal solutions of the two-class linear program serve.
func (r *Report) rangeGrid() [][]string {
	grid := [][]string{{""}, {"least: max(0, B - D of the others)"}, {"most: min(B, D of the first class)"}, {"gonum's simplex, some cycles of one seed"}}
	for _, v := range r.Vertices {
		l := r.Find(v.Case, "lp2", r.Settings.Lags[0]) // all lines of a case have the same range
		for i, cell := range []string{v.Case, fmt.Sprintf("%.1f", l.Min.Mean), fmt.Sprintf("%.1f", l.Max.Mean), fmt.Sprintf("%.1f", v.Percent)} {
			grid[i] = append(grid[i], cell)
		}
	}
	return grid
}

const protocolTitle = "first class served through the protocol (whole nodes, with the delays between the cities), %"

// protocolGrid returns the table that compares the simulated nodes with a central allocation by the
// same rule.
func (r *Report) protocolGrid() [][]string {
	rows := []struct {
		title string
		of    func(*ProtocolRow) float64
	}{
		{"through the protocol", func(x *ProtocolRow) float64 { return x.High.Mean }},
		{"ideal of the same rule, lag 1", func(x *ProtocolRow) float64 { return x.Ideal.Mean }},
		{"ideal of the same rule, lag 0", func(x *ProtocolRow) float64 { return x.IdealLag0.Mean }},
		{"legitimate part, through the protocol", func(x *ProtocolRow) float64 { return x.Legit.Mean }},
		{"most enforced at an instant, % of the budget", func(x *ProtocolRow) float64 { return float64(x.PeakPPM) / 10_000 }},
	}
	head := []string{""}
	for i := range r.Protocol {
		head = append(head, r.Protocol[i].Case)
	}
	grid := [][]string{append(head, "mean")}
	for _, row := range rows {
		cells, mean := []string{row.title}, 0.0
		for i := range r.Protocol {
			x := row.of(&r.Protocol[i])
			mean += x / float64(len(r.Protocol))
			cells = append(cells, fmt.Sprintf("%.1f", x))
		}
		grid = append(grid, append(cells, fmt.Sprintf("%.1f", mean)))
	}
	return grid
}

func (r *Report) tables() (all []report.Section) {
	for _, lag := range r.Settings.Lags {
		for _, v := range r.views() {
			all = append(all, report.Section{Title: v.title + ", " + describeLag(lag), Table: r.grid(v.of, lag)})
		}
	}
	if len(r.Vertices) > 0 {
		all = append(all, report.Section{Title: rangeTitle, Table: r.rangeGrid()})
	}
	if len(r.Protocol) > 0 {
		all = append(all, report.Section{Title: protocolTitle, Table: r.protocolGrid()})
	}
	return all
}

// document returns a document that begins with the evaluation's settings, followed by sections.
func (r *Report) document(sections ...report.Section) report.Document {
	return report.Document{Sections: append([]report.Section{{Note: r.about()}}, sections...)}
}

// verdict says whether the budget held, and lists the checks of the expected results with their
// notes.
func (r *Report) verdict() []report.Section {
	all := []report.Section{{Note: "no target ever exceeded the budget"}}
	if over := r.maxExcess(); over > 0 {
		all[0].Note = fmt.Sprintf("OVER the budget by up to %g a second", over)
	}
	if len(r.Claims) > 0 {
		all = append(all, report.Section{Title: "claims"})
	}
	for _, c := range r.Claims {
		all[1].Claims = append(all[1].Claims, report.Claim{Claim: c.Statement, Measured: c.Figure, Kept: c.Kept})
		if c.Note != "" {
			all = append(all, report.Section{Note: "note on " + c.Note})
		}
	}
	return all
}

// Document returns the tables and the checks of the expected results, for people to read.
func (r *Report) Document() report.Document { return r.document(append(r.tables(), r.verdict()...)...) }

// CSV writes a row for every case, method, lag and figure.
func (r *Report) CSV(w io.Writer) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"case", "method", "lag", "figure", "mean", "least", "most"}) // errors are checked after Flush
	for i := range r.Lines {
		l := &r.Lines[i]
		put := func(name string, f Figures) {
			number := func(x float64) string { return strconv.FormatFloat(x, 'f', 4, 64) }
			_ = out.Write([]string{csvfile.Text(l.Case), l.Method, strconv.Itoa(l.Lag), name, number(f.Mean), number(f.Min), number(f.Max)})
		}
		for k, f := range l.Classes {
			put(fmt.Sprintf("class%d", k+1), f)
		}
		put("legit", l.Legit)
		put("all", l.All)
		put("idle", l.Idle)
		put("unplaced", l.Unplaced)
		put("worst", l.Worst)
		put("over", Figures{Mean: l.Over, Min: l.Over, Max: l.Over})
	}
	out.Flush()
	return out.Error()
}
