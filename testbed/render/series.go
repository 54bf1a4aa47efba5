package render

import (
	"cmp"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// second is the averaging window for plotted rates. It is short enough to show a burst, and long
// enough that the allowed rate in one window, including the burst, is comparable to the limit.
const second = time.Second

// series is a time series with one value per sampling interval (bin). bin is the interval's length
// in seconds. The first value belongs to the end of bin number skip.
type series struct {
	bin    float64
	skip   int
	values []float64
}

// end returns the time of value i, in seconds.
func (s series) end(i int) float64 { return float64(s.skip+i+1) * s.bin }

func newSeries(bin time.Duration) series {
	if bin <= 0 {
		bin = 100 * time.Millisecond
	}
	return series{bin: bin.Seconds()}
}

// top returns the maximum y value of the points.
func top(points []report.Point) (y float64) {
	for _, p := range points {
		y = max(y, p.Y)
	}
	return y
}

// add adds counts bin by bin and extends s if needed.
func (s *series) add(all ...[]uint32) {
	for _, counts := range all {
		s.values = append(s.values, make([]float64, max(0, len(counts)-len(s.values)))...)
		for i, c := range counts {
			s.values[i] += float64(c)
		}
	}
}

// window returns the rate per second over a sliding window that ends at each bin. The result
// starts with the first full window.
func (s series) window(width time.Duration) series {
	n := max(1, int(math.Round(width.Seconds()/s.bin)))
	out := series{bin: s.bin, skip: s.skip + n - 1}
	sum := 0.0
	for i, v := range s.values {
		sum += v
		if i >= n {
			sum -= s.values[i-n]
		}
		if i >= n-1 {
			out.values = append(out.values, sum/(float64(n)*s.bin))
		}
	}
	return out
}

// finite replaces NaN and infinities, which stored evidence may contain, by 0.
func finite(v float64) float64 {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return 0
	}
	return v
}

// envelope reduces the series to each column's minimum and maximum, in time order. Unlike a
// mean, this shows a one-bin overshoot at full height however long the run is.
func (s series) envelope(columns int) []report.Point {
	n := len(s.values)
	at := func(i int) report.Point { return report.Point{X: s.end(i), Y: finite(s.values[i])} }
	var out []report.Point
	if n <= 2*columns {
		for i := range n {
			out = append(out, at(i))
		}
		return out
	}
	for c := range columns {
		low, high := c*n/columns, c*n/columns
		for i := low; i < (c+1)*n/columns; i++ {
			if s.values[i] < s.values[low] {
				low = i
			}
			if s.values[i] > s.values[high] {
				high = i
			}
		}
		out = append(out, at(min(low, high)))
		if low != high {
			out = append(out, at(max(low, high)))
		}
	}
	return out
}

// limits returns the limit over time as the corners of a step line. During a change, the larger
// limit applies.
func limits(r *evidence.Run) []report.Point {
	end := runEnd(r).Seconds()
	level := float64(r.Limit)
	out := []report.Point{{Y: level}}
	for _, l := range r.Limits {
		at, to := l.At, float64(l.Limit)
		if to < level {
			at = l.In
		}
		x := math.Max(0, math.Min(end, at.Seconds()))
		out = append(out, report.Point{X: x, Y: level}, report.Point{X: x, Y: to})
		level = to
	}
	return append(out, report.Point{X: end, Y: level})
}

// allowed returns, as a step line over time, the highest mean rate that the budget allows in a
// window of the given length. That rate is limit * (window + burst + spread)/window or, if the
// limit never changed, the exact bound that the origin checked. A window that spans a change gets
// the larger limit, so a reduction appears one window later.
func allowed(r *evidence.Run, window time.Duration) []report.Point {
	steps := limits(r)
	factor := float64(window+r.Burst+r.Origin.Spread) / float64(window)
	if b, ok := result(r, window); ok && len(r.Limits) == 0 && r.Limit > 0 {
		factor = float64(b.Bound) / window.Seconds() / float64(r.Limit)
	}
	out := make([]report.Point, len(steps))
	for i, p := range steps {
		out[i] = report.Point{X: p.X, Y: p.Y * factor}
	}
	end := runEnd(r).Seconds()
	for i := 1; i+1 < len(out); i++ {
		if out[i].X == out[i+1].X && out[i+1].Y < out[i].Y {
			x := math.Min(end, out[i].X+window.Seconds())
			out[i].X, out[i+1].X = x, x
		}
	}
	return out
}

// runEnd returns the longer of the run's length and the time that its bins cover.
func runEnd(r *evidence.Run) time.Duration {
	bins := 0
	for _, a := range r.Origin.Arrivals {
		bins = max(bins, len(a))
	}
	return max(r.Length, time.Duration(bins)*r.Bin, time.Second)
}

// arrivals returns the rate of requests at the origin, averaged over a sliding window of the given
// width.
func arrivals(r *evidence.Run, width time.Duration) series {
	sum := newSeries(r.Bin)
	sum.add(r.Origin.Arrivals...)
	return sum.window(width)
}

// shares returns the sum of the nodes' shares in each bin. It excludes nodes that did not respond,
// because a dead process admits nothing.
func shares(r *evidence.Run) series {
	sum := newSeries(r.Bin)
	for i := range r.Series {
		s := &r.Series[i]
		sum.values = append(sum.values, make([]float64, max(0, len(s.Share)-len(sum.values)))...)
		for b, v := range s.Share {
			if b >= len(s.Up) || s.Up[b] > 0 {
				sum.values[b] += finite(v)
			}
		}
	}
	return sum
}

// result returns the origin's bound check for windows of the given length.
func result(r *evidence.Run, window time.Duration) (bound.Result, bool) {
	for _, b := range r.Origin.Bound.Results {
		if b.Window == window {
			return b, true
		}
	}
	return bound.Result{}, false
}

// above returns for how long the 10 s mean of the arrival rate at the origin exceeded its bound,
// and the peak of that mean.
func above(r *evidence.Run) (long time.Duration, peak float64) {
	const width = 10 * second
	mean := arrivals(r, width)
	line := allowed(r, width)
	for i, v := range mean.values {
		peak = math.Max(peak, v)
		if v > level(line, mean.end(i)) {
			long += r.Bin
		}
	}
	return long, peak
}

// level returns a step line's value at x.
func level(steps []report.Point, x float64) float64 {
	y := 0.0
	for _, p := range steps {
		if p.X > x && y > 0 {
			break
		}
		y = p.Y
	}
	return y
}

// rate returns a counter's mean and peak increase per second while its node responded, or -1
// without samples. A decrease means that a restart reset the counter.
func rate(counter []int64, up []uint8, r *evidence.Run) (mean, peak float64) {
	rises := newSeries(r.Bin)
	rises.values = make([]float64, len(counter))
	bins := 0
	for i := 1; i < len(counter); i++ {
		if i < len(up) && (up[i] == 0 || up[i-1] == 0) {
			continue
		}
		bins++
		if counter[i] >= counter[i-1] {
			rises.values[i] = float64(counter[i] - counter[i-1])
		} else {
			rises.values[i] = float64(max(counter[i], 0))
		}
	}
	if bins == 0 {
		return -1, -1
	}
	return floats.Sum(rises.values) / (float64(bins) * rises.bin), top(rises.window(second).envelope(1))
}

// broken returns the periods in which arrivals at the origin exceeded the bound. They combine the
// worst window of each length from the origin's exact check with the 1 s and 10 s windows found in
// the sampled series. It returns nil if the exact check passed.
func broken(r *evidence.Run) (merged []report.Span) {
	if r.Origin.Bound.OK() {
		return nil
	}
	var all []report.Span
	for _, w := range r.Origin.Bound.Results {
		from := time.Duration(w.Start)
		if !w.OK() {
			all = append(all, report.Span{From: from.Seconds(), To: (from + w.Window).Seconds()})
		}
	}
	for _, width := range []time.Duration{second, 10 * second} {
		mean, line := arrivals(r, width), allowed(r, width)
		for i, v := range mean.values {
			if end := mean.end(i); v > level(line, end) {
				all = append(all, report.Span{From: end - width.Seconds(), To: end})
			}
		}
	}
	slices.SortFunc(all, func(a, b report.Span) int { return cmp.Compare(a.From, b.From) })
	for _, s := range all {
		s.Name, s.Ink = "above the bound", report.Red
		merged = extend(merged, s)
	}
	return merged
}

// extend appends a span, or lengthens the last one if the two meet.
func extend(spans []report.Span, s report.Span) []report.Span {
	if n := len(spans); n > 0 && s.From <= spans[n-1].To {
		spans[n-1].To = max(spans[n-1].To, s.To)
		return spans
	}
	return append(spans, s)
}
