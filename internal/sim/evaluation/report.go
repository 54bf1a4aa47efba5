package evaluation

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// Report holds the settings and results of an evaluation.
type Report struct {
	Settings Settings `json:"about"`
	Cases    []Name   `json:"cases"`
	Methods  []Name   `json:"methods"`
	Lines    []Line   `json:"results"`
	// Protocol holds the results of running the same demand on complete simulated nodes (see
	// [RunProtocol]). It may be empty.
	Protocol []ProtocolRow `json:"protocol,omitempty"`
	Claims   []Claim       `json:"claims,omitempty"`
	// Vertices are the solutions that gonum's simplex found for the linear program that maximizes
	// the total throughput of both classes.
	Vertices []Vertex `json:"lp2_vertices,omitempty"`
}

// Vertex is the result of solving one case as a maximum-throughput linear program with gonum's
// simplex. Percent is the part of the first class's demand that the solutions serve, over a sample
// of the first seed's cycles.
type Vertex struct {
	Case    string  `json:"case"`
	Percent float64 `json:"percent"`
	Cycles  int     `json:"cycles"`
}

// Settings holds the parameters of the evaluation.
type Settings struct {
	// WhatIf describes how the second case differs from the first. It is empty unless the cases
	// are one budget before and after a change.
	WhatIf string   `json:"what_if,omitempty"`
	Nodes  int      `json:"nodes"`
	Budget string   `json:"budget"`
	Cycles int      `json:"cycles"` // excluding the warm-up cycles
	Seeds  []uint64 `json:"seeds"`
	Lags   []int    `json:"lags"`
	// Classes are the names of the classes of a user's budget; empty for scenarios.
	Classes []string `json:"classes,omitempty"`
}

// Name is the command-line name and the title of a case or a method.
type Name struct {
	Name  string `json:"name"`
	Title string `json:"title"`
}

// Line is the result of one allocation method on one case at one lag (the age of the demand that
// the method sees, in cycles). Figures are percentages, summarized over the seeds.
type Line struct {
	Case    string    `json:"case"`
	Method  string    `json:"method"`
	Lag     int       `json:"lag"`
	Classes []Figures `json:"classes"` // demand served, by class
	Legit   Figures   `json:"legit"`   // legitimate demand of the last class served
	All     Figures   `json:"all"`     // total demand served
	Idle    Figures   `json:"idle"`    // budget left unused while demand reached it
	// Unplaced is the percentage of the budget that was assigned to no location or class, although
	// the method knew of enough demand to use the entire budget.
	Unplaced Figures `json:"unplaced"`
	// Worst is the part of the first class's demand served in its worst cycle.
	Worst Figures `json:"worst"`
	// Over is the maximum amount by which the targets exceeded the budget, in units per second.
	Over float64 `json:"over"`
	// Min and Max are the lowest and highest percentage of the first class's demand that an
	// allocation with maximum total throughput can serve; see [Range].
	Min Figures `json:"lp2_least"`
	Max Figures `json:"lp2_most"`
}

// High returns the percentage of the first class's demand that was served.
func (l *Line) High() Figures { return l.Classes[0] }

// NewReport builds a report from a plan and its results.
func NewReport(p *Plan, rows []Row) *Report {
	r := &Report{Settings: Settings{Seeds: p.Seeds, Lags: p.Lags}}
	for i := range p.Cases {
		r.Cases = append(r.Cases, Name{p.Cases[i].Name, p.Cases[i].Title})
	}
	r.Settings.Nodes = len(p.Cases[0].Spec.Weights)
	for i := range p.Methods {
		r.Methods = append(r.Methods, Name{p.Methods[i].Name, p.Methods[i].Title})
	}
	for i := range rows {
		r.Lines = append(r.Lines, lineOf(&rows[i]))
		r.Settings.Cycles = max(r.Settings.Cycles, rows[i].Results[0].Cycles)
	}
	return r
}

func lineOf(row *Row) Line {
	l := Line{
		Case: row.Case, Method: row.Method, Lag: row.Lag,
		Legit: row.Figures(Legit), All: row.Figures(AllServed), Idle: row.Figures(Idle),
		Unplaced: row.Figures(Unplaced), Worst: row.Figures(Worst),
		Min: row.Figures(func(r *Result) float64 { least, _ := r.LP.Percent(); return least }),
		Max: row.Figures(func(r *Result) float64 { _, most := r.LP.Percent(); return most }),
	}
	for k := range row.Results[0].Classes {
		l.Classes = append(l.Classes, row.Figures(func(r *Result) float64 { return r.Classes[k].Percent() }))
	}
	for i := range row.Results {
		l.Over = max(l.Over, float64(row.Results[i].Over)/float64(allocator.Unit))
	}
	return l
}

// Find returns the line of a case, a method and a lag, or nil if that combination was not run.
func (r *Report) Find(name, method string, lag int) *Line {
	i := slices.IndexFunc(r.Lines, func(l Line) bool { return l.Case == name && l.Method == method && l.Lag == lag })
	if i < 0 {
		return nil
	}
	return &r.Lines[i]
}

// figure returns one value of the line of a case, a method and a lag, or NaN if that combination
// was not run.
func (r *Report) figure(name, method string, lag int, of func(*Line) float64) float64 {
	if l := r.Find(name, method, lag); l != nil {
		return of(l)
	}
	return math.NaN()
}

// mean returns the mean of one value over all cases, or NaN if any case was not run.
func (r *Report) mean(method string, lag int, of func(*Line) float64) (mean float64) {
	for _, c := range r.Cases {
		mean += r.figure(c.Name, method, lag, of) / float64(len(r.Cases))
	}
	return mean
}

func high(l *Line) float64  { return l.High().Mean }
func legit(l *Line) float64 { return l.Legit.Mean }
func idle(l *Line) float64  { return l.Idle.Mean }
func all(l *Line) float64   { return l.All.Mean }
