package evaluation

import (
	"fmt"

	"github.com/subak-io/subak/internal/sim/report"
)

// Ablation is a report on two experiments. The first shows how much each part of Subak's allocation
// rule contributes, by changing one setting at a time. The second shows how the gain from borrowing
// depends on how far a pulsing flood drops between its pulses. Both allocate by the previous
// cycle's demand (lag 1).
type Ablation struct {
	Report  *Report  `json:"report"`
	Troughs []Trough `json:"troughs"`
}

// Trough compares the percentage of the first class's demand served with and without borrowing,
// under a pulsing flood.
type Trough struct {
	Low     string  `json:"low"` // the flood between pulses, relative to the budget
	Without float64 `json:"without"`
	With    float64 `json:"with"`
}

// NewAblation combines the report of the rule's variants (scenarios) with the report of the pulsing
// floods (troughs). troughs must include the methods no-borrowing and paper.
func NewAblation(scenarios, troughs *Report) *Ablation {
	a := &Ablation{Report: scenarios}
	for _, c := range troughs.Cases {
		with, without := troughs.Find(c.Name, "paper", 1), troughs.Find(c.Name, "no-borrowing", 1)
		a.Troughs = append(a.Troughs, Trough{c.Title, high(without), high(with)})
	}
	return a
}

func (a *Ablation) grid() [][]string {
	grid := [][]string{{"", "first class", "against the rule", "worst cycle", "legitimate", "all", "idle"}}
	base := a.Report.mean(a.Report.Methods[0].Name, 1, high)
	for _, m := range a.Report.Methods {
		mean := func(of func(*Line) float64) float64 { return a.Report.mean(m.Name, 1, of) }
		grid = append(grid, []string{
			m.Title, fmt.Sprintf("%.1f", mean(high)), fmt.Sprintf("%+.2f", mean(high)-base),
			fmt.Sprintf("%.1f", mean(func(l *Line) float64 { return l.Worst.Mean })),
			fmt.Sprintf("%.1f", mean(legit)), fmt.Sprintf("%.1f", mean(all)), fmt.Sprintf("%.1f", mean(idle)),
		})
	}
	return grid
}

func (a *Ablation) troughs() [][]string {
	grid := [][]string{{"flood in the trough, of the budget", "no borrowing", "paper", "borrowing adds"}}
	for _, t := range a.Troughs {
		grid = append(grid, []string{t.Low, fmt.Sprintf("%.1f", t.Without), fmt.Sprintf("%.1f", t.With), fmt.Sprintf("%+.2f", t.With-t.Without)})
	}
	return grid
}

// Document returns the ablation for people to read.
func (a *Ablation) Document() report.Document {
	return a.Report.document(
		report.Section{Title: "one thing changed at a time, lag 1: means over the scenarios, in percent", Table: a.grid()},
		report.Section{Title: "what borrowing adds to the first class, by how deep the low class's trough is (S6, lag 1)", Table: a.troughs()},
	)
}
