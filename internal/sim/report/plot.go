package report

import (
	"cmp"
	_ "embed"
	"fmt"
	"html"
	"math"
	"strings"
)

//go:embed plot.css
var plotStyle string

// Plot is one chart: a title, data series over two axes, and a legend of the series that have a
// name.
type Plot struct {
	Title  string
	X, Y   Axis
	Series []Series // later ones are drawn over earlier ones
	Spans  []Span
	// Width is the width of the entire chart, and Height the height of its plotting area, in
	// pixels. The default size fits two charts side by side on a page.
	Width, Height float64
}

// Series is a set of points drawn in one style. A point outside the axes is drawn at their edge,
// and a NaN point is skipped.
type Series struct {
	Name   string
	Style  Style
	Ink    Ink
	Points []Point
}

// Point is a position in the units of the axes.
type Point struct{ X, Y float64 }

// Along returns a point for each value, at its index.
func Along[T any](values []T, y func(T) float64) []Point {
	points := make([]Point, len(values))
	for x, v := range values {
		points[x] = Point{float64(x), y(v)}
	}
	return points
}

// Span shades a range of the X axis, or marks one value if From equals To. Its name is drawn above
// the plot if there is space.
type Span struct {
	Name     string
	From, To float64
	Ink      Ink
}

// Style is how a series is drawn.
type Style string

// The styles.
const (
	Line   Style = ""
	Thin   Style = "thin"
	Dashed Style = "dashed"
	Dotted Style = "dotted"
	Area   Style = "area" // filled opaquely down to the X axis; to stack areas, plot cumulative sums, the largest first
	Dots   Style = "dots"
	Rings  Style = "rings"
	// Bars are vertical, with the bars of several series side by side. If the Y axis has names, the
	// bars are horizontal, one for each name.
	Bars Style = "bars"
)

// Ink is an index into the colour palette. The inks from 1 to Red are visually distinct.
type Ink int

// The inks that are reserved for a fixed meaning.
const (
	Plain Ink = 0 // the colour of text
	Grey  Ink = 7
	Red   Ink = 8
)

// Colour returns the ink for the k-th series, counting from 0. It never returns Plain, Grey or Red.
func Colour(k int) Ink { return 1 + Ink(k)%(Grey-1) }

// Dimensions of a plot, in pixels.
const (
	plotWidth, plotHeight = 500, 200
	lineHeight            = 15
	letterWidth           = 6 // slightly above the font's mean character width, so that labels do not overlap
	swatchWidth           = 16
	margin                = 14
	// maxLanes is the maximum number of text lines used for the names of spans.
	maxLanes = 5
)

// SVG returns the plot as a standalone SVG file.
func (p Plot) SVG() string { return p.draw("<style>\n"+plotStyle+"</style>\n") + "\n" }

// draw returns the plot as an SVG element, laid out from the top down. style is empty within an
// HTML page, which has its own style sheet.
func (p Plot) draw(style string) string {
	c := &canvas{width: cmp.Or(p.Width, plotWidth)}
	var xs, ys []float64
	for _, s := range p.Series {
		for _, at := range s.Points {
			xs, ys = append(xs, at.X), append(ys, at.Y)
		}
	}
	c.x, c.y = newScale(p.X, xs), newScale(p.Y, ys)
	height := cmp.Or(p.Height, plotHeight)
	rows, left := c.y.ticks(height/(2*lineHeight)), float64(2*margin)
	for _, t := range rows {
		left = max(left, textWidth(t.label)+margin)
	}
	c.x.from, c.x.to = left, c.width-margin
	if p.Title != "" {
		c.text(0, c.nextLine(), `class="title"`, p.Title)
	}
	c.nameSpans(p.Spans)
	c.y.to = c.top + lineHeight/2
	c.y.from = c.y.to + height
	if p.Y.Names != nil { // names are read from the top down
		c.y.from, c.y.to = c.y.to, c.y.from
	}
	c.axes(p.X.Title, rows)
	for _, s := range p.Spans {
		c.span(s)
	}
	for k := range p.Series {
		c.series(p.Series, k)
	}
	c.legend(p.Series)
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" class="plot" width="%g" height="%g" viewBox="0 0 %[1]g %[2]g" role="img" aria-label="%s">%s%s</svg>`,
		c.width, math.Ceil(c.top+lineHeight/2), safe(p.Title), style, &c.body)
}

// safe escapes text for XML. It also replaces control characters, which XML cannot escape.
func safe(s string) string { return html.EscapeString(Clean(s, 200)) }

func textWidth(s string) float64 { return letterWidth * float64(len([]rune(s))) }

// canvas is a picture that is being drawn.
type canvas struct {
	body       strings.Builder
	width, top float64 // top is the y coordinate of the first unused line
	x, y       scale
}

// nextLine reserves space for a line of text, and returns its baseline.
func (c *canvas) nextLine() float64 {
	c.top += lineHeight
	return c.top - 3
}

func (c *canvas) text(x, y float64, attributes, s string) {
	fmt.Fprintf(&c.body, `<text x="%g" y="%g" %s>%s</text>`, tenth(x), tenth(y), attributes, safe(s))
}

func (c *canvas) group(style Style, ink Ink, name, shapes string) {
	fmt.Fprintf(&c.body, `<g class="ink%d %s"><title>%s</title>%s</g>`, ink, style, safe(name), shapes)
}

func (c *canvas) axes(title string, rows []tick) {
	for _, t := range rows {
		y := c.y.place(t.value)
		fmt.Fprintf(&c.body, `<path class="grid" d="M%g %gH%g"/>`, c.x.from, y, c.x.to)
		c.text(c.x.from-4, y+4, `text-anchor="end"`, t.label)
	}
	c.top = max(c.y.from, c.y.to)
	base := c.nextLine() + 2
	for _, t := range c.x.ticks((c.x.to - c.x.from) / (10 * letterWidth)) {
		c.text(min(c.x.place(t.value), c.width-textWidth(t.label)/2), base, `text-anchor="middle"`, t.label)
	}
	if title != "" {
		c.text((c.x.from+c.x.to)/2, c.nextLine()+2, `text-anchor="middle"`, title)
	}
}

// nameSpans draws each span's name on the first line on which it does not overlap another.
func (c *canvas) nameSpans(spans []Span) {
	var ends, bases []float64
	for _, s := range spans {
		from := max(0, min(c.x.place(s.From), c.width-textWidth(s.Name)))
		lane := 0
		for lane < len(ends) && ends[lane] > from {
			lane++
		}
		if s.Name == "" || lane == maxLanes {
			continue
		}
		if lane == len(ends) {
			ends, bases = append(ends, 0), append(bases, c.nextLine())
		}
		ends[lane] = max(c.x.place(s.To), from+textWidth(s.Name))
		c.text(from, bases[lane], "", s.Name)
	}
}

func (c *canvas) span(s Span) {
	from, to := Point{c.x.place(s.From), c.y.from}, Point{c.x.place(s.To), c.y.to}
	if s.From == s.To {
		c.group(Dashed, s.Ink, s.Name, path([]Point{from, to}))
		return
	}
	to.X = max(to.X, from.X+1) // a short span stays visible
	c.group("span", s.Ink, s.Name, box(from, to, ""))
}

func (c *canvas) series(all []Series, k int) {
	s := all[k]
	var shapes strings.Builder
	var line []Point
	for _, p := range s.Points {
		if math.IsNaN(p.X) || math.IsNaN(p.Y) {
			continue
		}
		at := Point{c.x.place(p.X), c.y.place(p.Y)}
		switch s.Style {
		case Dots, Rings:
			shapes.WriteString(circle(at))
		case Bars:
			shapes.WriteString(c.bar(all, k, p))
		default:
			line = append(line, at)
		}
	}
	if s.Style == Area && len(line) > 0 {
		line = append(line, Point{line[len(line)-1].X, c.y.from}, Point{line[0].X, c.y.from})
	}
	c.group(s.Style, s.Ink, s.Name, shapes.String()+path(line))
}

// bar returns the bar of a point of the k-th series. Its tooltip has the value.
func (c *canvas) bar(all []Series, k int, p Point) string {
	if c.y.Names != nil {
		return box(Point{c.x.from, c.y.place(p.Y - 0.3)}, Point{c.x.place(p.X), c.y.place(p.Y + 0.3)}, all[k].Name+" "+c.x.Format(p.X))
	}
	// The width of one X label is divided equally among its bars and one gap of the same width as a
	// bar.
	before, slots := 0.5, 1.0
	for i, s := range all {
		if s.Style == Bars {
			slots++
			if i < k {
				before++
			}
		}
	}
	left := p.X - 0.5 + before/slots
	return box(Point{c.x.place(left), c.y.from}, Point{c.x.place(left + 1/slots), c.y.place(p.Y)}, all[k].Name+" "+c.y.Format(p.Y))
}

func (c *canvas) legend(all []Series) {
	x, base := math.Inf(1), 0.0
	for _, s := range all {
		if s.Name == "" {
			continue
		}
		width := swatchWidth + textWidth(s.Name) + margin
		if x+width > c.width {
			x, base = 0, c.nextLine()+4
		}
		swatch := path([]Point{{x, base - 4}, {x + swatchWidth, base - 4}})
		switch s.Style {
		case Dots, Rings:
			swatch = circle(Point{x + swatchWidth/2, base - 4})
		case Area, Bars:
			swatch = box(Point{x, base - 8}, Point{x + swatchWidth, base}, "")
		}
		c.group(s.Style, s.Ink, s.Name, swatch)
		c.text(x+swatchWidth+4, base, "", s.Name)
		x += width
	}
}

func circle(at Point) string { return fmt.Sprintf(`<circle cx="%g" cy="%g" r="3.5"/>`, at.X, at.Y) }

// box returns the rectangle between two corners.
func box(a, b Point, tooltip string) string {
	if tooltip != "" {
		tooltip = "<title>" + safe(tooltip) + "</title>"
	}
	return fmt.Sprintf(`<path d="M%g %gH%gV%gH%[1]gz">%[5]s</path>`, a.X, a.Y, b.X, b.Y, tooltip)
}

// path returns an SVG path through points, which must be rounded to tenths. A page may have
// hundreds of long lines, so to save bytes it uses relative coordinates and merges consecutive
// horizontal segments.
func path(points []Point) string {
	if len(points) < 2 {
		return ""
	}
	last := points[0]
	d := fmt.Appendf(nil, `<path d="M%g %gl`, last.X, last.Y)
	for i, p := range points[1:] {
		if next := i + 2; next < len(points) && p.Y == last.Y && points[next].Y == p.Y && last.X <= p.X && p.X <= points[next].X {
			continue
		}
		d = fmt.Appendf(d, "%g %g ", tenth(p.X-last.X), tenth(p.Y-last.Y))
		last = p
	}
	return string(d) + `"/>`
}

func tenth(v float64) float64 { return math.Round(10*v) / 10 }
