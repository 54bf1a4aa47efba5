package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
)

//go:embed page.html
var pageHTML string

// HTML writes a self-contained page. It draws its own plots, because the testbed's plotting
// library would load fonts into the memory of every node.
func (r *Report) HTML(w io.Writer) error {
	t, err := template.New("page").Funcs(template.FuncMap{"draw": draw, "contains": slices.Contains[[]int]}).Parse(pageHTML)
	if err != nil {
		return fmt.Errorf("page: %w", err)
	}
	return t.Execute(w, r.sections())
}

type point struct{ X, Y float64 }

// series is a line, or markers if its style is "filled" or "hollow". Ink and Style are CSS classes.
type series struct {
	Name, Style string
	Ink         int
	points      []point
}

type plot struct {
	Title, Axis string
	Series      []series
	log         bool
}

// along returns a point for each value, at its index.
func along[T any](values []T, y func(T) float64) (points []point) {
	for x, v := range values {
		points = append(points, point{float64(x), y(v)})
	}
	return points
}

// drawing is a plot in the coordinates of the template's picture.
type drawing struct {
	X, Y   []mark
	Points [][]point
}

type mark struct {
	At    float64
	Label string
}

func draw(p plot) drawing {
	var xs, ys []float64
	for _, s := range p.Series {
		for _, at := range s.points {
			xs, ys = append(xs, at.X), append(ys, at.Y)
		}
	}
	x, y := newScale(xs, 46, 430, false), newScale(ys, 205, 8, p.log)
	d := drawing{X: x.marks(), Y: y.marks(), Points: make([][]point, len(p.Series))}
	for k, s := range p.Series {
		for _, at := range s.points {
			d.Points[k] = append(d.Points[k], point{x.place(at.X), y.place(at.Y)})
		}
	}
	return d
}

// scale maps low and high, which are logarithms if log is set, to the positions from and to.
type scale struct {
	low, high, from, to float64
	log                 bool
}

func newScale(values []float64, from, to float64, log bool) scale {
	s := scale{from: from, to: to, log: log && slices.Min(values) > 0 && slices.Max(values) > 5*slices.Min(values)}
	low, high := s.measure(slices.Min(values)), s.measure(slices.Max(values))
	margin := max(0.04*(high-low), 1e-3)
	s.low, s.high = low-margin, high+margin
	return s
}

func (s scale) measure(v float64) float64 {
	if s.log {
		return math.Log10(v)
	}
	return v
}

func (s scale) place(v float64) float64 {
	return math.Round(10*(s.from+(s.to-s.from)*(s.measure(v)-s.low)/(s.high-s.low))) / 10
}

// marks returns a few round values within the scale.
func (s scale) marks() (marks []mark) {
	add := func(v float64) {
		if at := s.measure(v); at >= s.low && at <= s.high {
			marks = append(marks, mark{s.place(v), fmt.Sprintf("%.6g", v)})
		}
	}
	span := s.high - s.low
	if s.log {
		for power := int(math.Floor(s.low)); float64(power) <= s.high; power++ {
			if add(math.Pow10(power)); span < 3 {
				add(2 * math.Pow10(power))
				add(5 * math.Pow10(power))
			}
		}
		return marks
	}
	step := math.Pow10(int(math.Floor(math.Log10(span))) - 1)
	for k := 0; span/step > 6.5; k++ {
		step *= []float64{2, 2.5, 2}[k%3]
	}
	for k := int(s.low / step); float64(k)*step <= s.high; k++ {
		add(float64(k) * step)
	}
	return marks
}
