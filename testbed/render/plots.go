package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// The sizes of plots in pixels, and the number of columns to which their series are reduced.
const (
	wideWidth, wideColumns             = 1040, 350
	cardWidth, cardHeight, cardColumns = 255, 70, 45
)

// headroom is the factor by which a plot's y axis extends above its highest value.
const headroom = 1.12

// timePlots returns a plot with phases and faults for each variant. All have the same axes.
func timePlots(g []evidence.Outcome, title string, lines func(*evidence.Run) []report.Series) (all []report.Plot) {
	x, y := report.Axis{Format: report.Unit(" s")}, report.Axis{Max: 1, Format: report.Count}
	for i := range g {
		r := &g[i].Run
		p := report.Plot{Title: string(r.Variant) + ": " + title, Series: lines(r), Width: wideWidth}
		for _, phase := range r.Phases {
			p.Spans = append(p.Spans, report.Span{Name: phase.Name, From: phase.From.Seconds(), To: phase.From.Seconds(), Ink: report.Grey})
		}
		for _, b := range r.Bands {
			p.Spans = append(p.Spans, report.Span{Name: b.Label, From: b.From.Seconds(), To: b.To.Seconds(), Ink: faultInk})
		}
		x.Max = max(x.Max, runEnd(r).Seconds())
		for _, s := range p.Series {
			y.Max = max(y.Max, headroom*top(s.Points))
		}
		all = append(all, p)
	}
	for i := range all {
		all[i].X, all[i].Y = x, y
	}
	return all
}

// faultInk is the color of faults. It differs from the colors of the first classes.
var faultInk = report.Colour(4)

func originPlots(g []evidence.Outcome) []report.Plot {
	all := timePlots(g, "arrivals at the origin, per second", func(r *evidence.Run) []report.Series {
		return append(stacked(r, r.Origin.Arrivals, r.Classes, wideColumns),
			report.Series{Name: "all, mean of 10 s", Points: arrivals(r, 10*second).envelope(wideColumns)},
			report.Series{Name: "limit", Style: report.Dotted, Points: limits(r)},
			report.Series{Name: "bound of any 1 s", Style: report.Dashed, Ink: report.Red, Points: allowed(r, second)})
	})
	for i := range all {
		all[i].Spans = append(all[i].Spans, broken(&g[i].Run)...)
	}
	return all
}

func sharePlots(g []evidence.Outcome) []report.Plot {
	return timePlots(g, "sum of the shares of the responding nodes, per second", func(r *evidence.Run) []report.Series {
		return []report.Series{
			{Name: "sum of shares", Ink: report.Colour(0), Points: shares(r).envelope(wideColumns)},
			{Name: "limit", Style: report.Dotted, Points: limits(r)},
		}
	})
}

// stacked returns a stacked area for each class of counts, the topmost first. Classes with a name
// appear in the legend.
func stacked(r *evidence.Run, counts [][]uint32, names []string, columns int) (areas []report.Series) {
	for k := len(counts) - 1; k >= 0; k-- {
		sum := newSeries(r.Bin)
		sum.add(counts[:k+1]...)
		area := report.Series{Style: report.Area, Ink: report.Colour(k), Points: sum.window(second).envelope(columns)}
		if k < len(names) {
			area.Name = names[k]
		}
		areas = append(areas, area)
	}
	return areas
}

// nodePlots returns a small plot for each node. The y axis fits the node's admitted rate and share,
// so that a flood of offered requests does not flatten those lines.
func nodePlots(r *evidence.Run) (all []report.Plot) {
	for i := range min(len(r.Series), len(r.Nodes)) {
		s := &r.Series[i]
		share, offered := newSeries(r.Bin), newSeries(r.Bin)
		share.values = s.Share
		offered.add(s.Offered...)
		p := report.Plot{
			X: report.Axis{Max: runEnd(r).Seconds(), Format: report.Unit(" s")}, Y: report.Axis{Max: 1, Format: report.Count},
			Series: append(stacked(r, s.Admitted, nil, cardColumns), report.Series{Points: share.envelope(cardColumns)}),
			Width:  cardWidth, Height: cardHeight,
		}
		for _, line := range p.Series {
			p.Y.Max = max(p.Y.Max, headroom*top(line.Points))
		}
		asked := offered.window(second).envelope(cardColumns)
		p.Title = fmt.Sprintf("%s, offered up to %s/s", r.Nodes[i], report.Count(top(asked)))
		p.Series = append(p.Series, report.Series{Style: report.Dotted, Ink: report.Grey, Points: asked})
		for b, up := range s.Up {
			if up == 0 {
				p.Spans = extend(p.Spans, report.Span{From: share.end(b - 1), To: share.end(b), Ink: report.Grey})
			}
		}
		for _, b := range r.Bands {
			if len(b.Nodes) == 0 || slices.Contains(b.Nodes, i) {
				p.Spans = append(p.Spans, report.Span{From: b.From.Seconds(), To: b.To.Seconds(), Ink: faultInk})
			}
		}
		all = append(all, p)
	}
	return all
}

// reactionPlots plots the distribution of reaction times to demand steps, with a line for each run
// that has steps, and marks the expected times. It returns one plot, or none if no run has steps.
func reactionPlots(outcomes []evidence.Outcome) []report.Plot {
	p := report.Plot{
		Title: "demand steps that reached 99 % of their target", Width: wideWidth,
		X: report.Axis{Format: report.Unit(" s")}, Y: report.Axis{Max: 100, Format: report.Unit(" %")},
	}
	for _, o := range outcomes {
		if len(o.Run.Steps) == 0 {
			continue
		}
		line := reaction(&o.Run)
		line.Ink = report.Colour(len(p.Series))
		p.Series, p.X.Max = append(p.Series, line), max(p.X.Max, headroom*line.Points[len(line.Points)-1].X)
		for _, expected := range targets(o.Verdicts) {
			expected.Name, expected.Ink = o.Run.Scenario+": "+expected.Name, line.Ink
			p.Spans, p.X.Max = append(p.Spans, expected), max(p.X.Max, headroom*expected.To)
		}
	}
	if len(p.Series) == 0 {
		return nil
	}
	return []report.Plot{p}
}

// reaction returns the cumulative distribution of a run's reaction times to demand steps, in
// percent.
func reaction(r *evidence.Run) report.Series {
	var took []time.Duration
	for _, s := range r.Steps {
		if s.Took >= 0 {
			took = append(took, s.Took)
		}
	}
	slices.Sort(took)
	line := report.Series{Name: fmt.Sprintf("%s: %d steps", r.Scenario, len(r.Steps)), Points: []report.Point{{}}}
	if never := len(r.Steps) - len(took); never > 0 {
		line.Name += fmt.Sprintf(", %d never ended", never)
	}
	each := 100 / float64(len(r.Steps))
	for i, d := range took {
		line.Points = append(line.Points, report.Point{X: d.Seconds(), Y: each * float64(i)}, report.Point{X: d.Seconds(), Y: each * float64(i+1)})
	}
	return line
}

// targets returns a vertical line for each expectation about the reaction time to demand steps.
func targets(verdicts []report.Claim) (all []report.Span) {
	for _, v := range verdicts {
		which, ok := strings.CutPrefix(v.Claim, evidence.StepExpectation)
		if d, err := time.ParseDuration(strings.TrimPrefix(v.Bound, "at most ")); ok && err == nil {
			all = append(all, report.Span{Name: which + " " + v.Bound, From: d.Seconds(), To: d.Seconds()})
		}
	}
	return all
}
