package demo

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// liveView is the data that the terminal display shows at one moment.
type liveView struct {
	limit  float64
	title  string // describes the phase
	phase  int    // from 1
	phases int
	left   time.Duration // time remaining in the phase
	total  time.Duration // time remaining in the run
	nodes  []nodeView
	shares float64   // sum of enforced shares, requests/s
	origin []float64 // arrivals/s, oldest first, in half-second steps
}

// arriving is the origin's latest rate.
func (s liveView) arriving() float64 {
	if len(s.origin) == 0 {
		return 0
	}
	return s.origin[len(s.origin)-1]
}

type nodeView struct {
	name, state             string  // state is empty for a healthy node
	demand, share, admitted float64 // requests/s
}

// frame renders the view as lines of width characters.
func frame(s liveView, width int) []string {
	width = max(width, 60)
	lines := []string{
		fmt.Sprintf("phase %d/%d  %s  (%s left, %s to the end)", s.phase, s.phases, s.title, seconds(s.left), seconds(s.total)),
		"",
	}
	spark := width - 50
	lines = append(lines,
		fmt.Sprintf("origin %9s of %s/s  %s", perSecond(s.arriving()), comma(int(s.limit)), sparkline(s.origin, s.limit, spark)),
		fmt.Sprintf("shares %9s of %s/s  %s", perSecond(s.shares), comma(int(s.limit)), "the nodes' enforced rates added up"),
		"",
		fmt.Sprintf("%-6s%*s%12s%12s%12s", "node", width-44, "", "demand", "share", "admitted"))
	fullScale := s.limit
	for _, n := range s.nodes {
		fullScale = max(fullScale, n.demand)
	}
	for _, n := range s.nodes {
		lines = append(lines, nodeLine(n, fullScale, width))
	}
	lines = append(lines, "", "█ admitted  ▒ share not used  · demand beyond the share")
	return lines
}

func nodeLine(n nodeView, fullScale float64, width int) string {
	barWidth := width - 46
	if n.state != "" {
		return fmt.Sprintf("%-6s%-*s%12s%12s%12s", n.name, barWidth+2, n.state, "-", "-", "-")
	}
	return fmt.Sprintf("%-6s%s  %12s%12s%12s", n.name, bar(n, fullScale, barWidth), perSecond(n.demand), perSecond(n.share), perSecond(n.admitted))
}

// bar overlays a node's admitted rate, share and demand in a bar of barWidth characters. A full bar
// represents the rate fullScale.
func bar(n nodeView, fullScale float64, barWidth int) string {
	cells := func(v float64) int { return max(0, min(barWidth, int(math.Round(v/fullScale*float64(barWidth))))) }
	admitted := cells(n.admitted)
	share := max(admitted, cells(n.share))
	demand := max(share, cells(n.demand))
	return strings.Repeat("█", admitted) + strings.Repeat("▒", share-admitted) + strings.Repeat("·", demand-share) + strings.Repeat(" ", barWidth-demand)
}

// sparkline draws the latest values, one per character, up to barWidth. A full block is the limit,
// and '!' is more than 110 % of it.
func sparkline(values []float64, limit float64, barWidth int) string {
	steps := []rune("▁▂▃▄▅▆▇█")
	values = values[max(0, len(values)-barWidth):]
	var b strings.Builder
	for _, v := range values {
		i := int(v / limit * float64(len(steps)))
		switch {
		case v > 1.1*limit:
			b.WriteByte('!')
		default:
			b.WriteRune(steps[max(0, min(i, len(steps)-1))])
		}
	}
	return b.String()
}

func perSecond(v float64) string { return comma(int(v+0.5)) + "/s" }

func seconds(d time.Duration) string {
	return fmt.Sprintf("%d s", int((max(d, 0)+999*time.Millisecond)/time.Second))
}
