package topology

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/textfile"
)

// maxCSV is the maximum file size in bytes: ten times that of a MaxPlaces x MaxPlaces table of
// full-precision floats.
const maxCSV = 1 << 20

// maxProblems is the number of errors after which the rest of a file is skipped.
const maxProblems = 20

// Columns of a table that are not round trips to a place.
const (
	weightColumn = "weight"
	northColumn  = "north"
	eastColumn   = "east"
	utcColumn    = "utc" // hours
	regionColumn = "region"
)

// FromCSV reads a table of round-trip times in ms:
//
//	rtt_ms, weight, ams,  iad, sin
//	ams,    55,     0,    81,  160
//	iad,    95,     81.4, 0,   220
//	sin,    45,     ,     221, 0
//
// The header's first cell is ignored. The other cells name the places, in order, and the optional
// columns weight (default 1), north, east (degrees), utc (hours) and region, as in [Place]. Each
// place has one row, in any order. The delay from a to b is half of the round trip in row a and
// column b. An empty cell takes the value of the opposite direction. Lines that begin with # are
// comments.
//
// The error lists every problem with its line and fix. At most 1 MiB is read. Package csvfile
// defines the accepted CSV dialects and number formats.
func FromCSV(name string, r io.Reader) (Topology, error) {
	text, err := textfile.Read(r, maxCSV)
	if err != nil {
		return Topology{}, err
	}
	rows, err := csvfile.Open(bytes.NewReader(text), placesWithRows)
	if errors.Is(err, io.EOF) {
		err = &csvfile.Error{Line: 1, What: "the table is empty", Fix: shapeAdvice}
	}
	if err != nil {
		return Topology{}, err
	}
	t := &matrix{topology: Topology{Name: name}, header: rows.Header}
	t.read(rows)
	if len(t.problems) > 0 {
		return Topology{}, errors.Join(t.problems...)
	}
	if t.numbers.Assumed != "" {
		t.warn("the point in " + t.numbers.Assumed + " is read as a decimal point")
	}
	return t.topology, nil
}

const shapeAdvice = "write a header with a corner cell and the names of the places, then a row for each place with its name in the first cell"

// placesWithRows scores a row as a possible header, by counting its cells that name one of the rows
// below it.
func placesWithRows(cells []string, below []csvfile.Row) (n int) {
	labels := labelsOf(below)
	for _, cell := range cells[1:] {
		if name := strings.ToLower(cell); labels[name] && !strings.ContainsAny(name, ",;\t|") {
			delete(labels, name)
			n++
		}
	}
	if n < 2 { // a single match may be two numbers that are equal by chance
		return 0
	}
	return n
}

// labelsOf returns the set of the rows' first cells, in lower case.
func labelsOf(rows []csvfile.Row) map[string]bool {
	labels := map[string]bool{}
	for _, row := range rows {
		labels[strings.ToLower(row.Cells[0])] = row.Cells[0] != ""
	}
	return labels
}

// matrix is the parser state for a CSV table of round-trip times.
type matrix struct {
	topology Topology
	header   csvfile.Row
	numbers  *csvfile.Numbers
	places   csvfile.Index
	column   []int // by column: the index of its place, or -1 if the column is not a place
	seen     []int // line of each place's row, 0 for none yet
	problems []error
}

func (t *matrix) problem(line int, what, fix string) {
	t.problems = append(t.problems, &csvfile.Error{Line: line, What: what, Fix: fix})
}

func (t *matrix) warn(what string) {
	t.topology.Warnings = append(t.topology.Warnings, "topology "+t.topology.Name+": "+what)
}

func (t *matrix) read(rows *csvfile.Reader) {
	below, err := rows.Peek(maxCSV)
	if !errors.Is(err, io.EOF) {
		t.problems = append(t.problems, err)
		return
	}
	if !t.head(below) {
		return
	}
	var numeric []int
	for c := 1; c < len(t.header.Cells); c++ {
		numeric = append(numeric, c)
	}
	t.numbers = rows.Numbers(numeric...)
	t.numbers.Unit = "ms"
	for _, row := range below {
		if len(t.problems) < maxProblems {
			t.row(row)
		}
	}
	t.finish()
}

// head parses the header, and reports whether it is valid enough to parse the rows.
func (t *matrix) head(below []csvfile.Row) bool {
	line := t.header.Line
	record := t.header.Cells
	labels := labelsOf(below)
	t.column = make([]int, len(record))
	first := map[string]int{}
	for c, name := range record {
		t.column[c] = -1
		if c == 0 {
			continue
		}
		if lower := strings.ToLower(name); isAttribute(lower) && !labels[lower] { // a heading such as East is a place if a row has that name
			name = lower
		}
		if other, twice := first[name]; twice {
			t.problem(line, fmt.Sprintf("columns %d and %d are both %q", other+1, c+1, name), "each name once")
		}
		first[name] = c
		if isAttribute(name) {
			continue
		}
		if !labels[strings.ToLower(name)] && isRemark(c, below) {
			t.warn(fmt.Sprintf("column %d, %s, is ignored: it has no row and no numbers", c+1, csvfile.Quote(name)))
			continue
		}
		if !validName(name) {
			t.problem(line, fmt.Sprintf("column %d: %q cannot be the name of a place", c+1, name),
				"1 to 64 letters, digits, dots, dashes and underscores, a letter or digit first")
		}
		t.column[c] = len(t.topology.Places)
		t.topology.Places = append(t.topology.Places, Place{Name: name, Weight: 1})
	}
	if n := len(t.topology.Places); n < 2 || n > MaxPlaces {
		t.problem(line, fmt.Sprintf("the header names %d places", n), fmt.Sprintf("2 to %d, separated by commas, semicolons or tabs", MaxPlaces))
	}
	if len(t.problems) == 0 && !slices.ContainsFunc(record[1:], func(name string) bool { return labels[strings.ToLower(name)] }) {
		t.problem(line, "no row starts with a name from the header", shapeAdvice)
	}
	if len(t.problems) > 0 {
		return false
	}
	t.places = csvfile.NewIndex(t.topology.Names())
	t.seen = make([]int, len(t.topology.Places))
	t.topology.OneWay = square(len(t.topology.Places))
	return true
}

func isAttribute(name string) bool {
	return slices.Contains([]string{weightColumn, northColumn, eastColumn, utcColumn, regionColumn}, name)
}

// isRemark reports whether column c has no numbers in it.
func isRemark(c int, rows []csvfile.Row) bool {
	return len(rows) > 1 && !slices.ContainsFunc(rows, func(row csvfile.Row) bool {
		return c >= len(row.Cells) || strings.IndexAny(row.Cells[c], "0123456789") == 0
	})
}

var nameShape = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)

// validName reports whether a string is a valid node name.
func validName(name string) bool { return len(name) <= 64 && nameShape.MatchString(name) }

func (t *matrix) row(row csvfile.Row) {
	line, record := row.Line, row.Cells
	i := t.places.Find(record[0])
	switch {
	case i < 0 && csvfile.IsTotal(record[0]):
		t.warn(fmt.Sprintf("line %d is ignored as a row of totals; if %s is a place, give it a column", line, csvfile.Quote(record[0])))
		return
	case record[0] == "":
		t.problem(line, "the row has no name in its first cell", "name its place, or remove it; round trips are always in ms")
		return
	case i < 0:
		t.problem(line, fmt.Sprintf("%q is not in the header", record[0]), "one of "+strings.Join(t.topology.Names(), ", "))
		return
	case t.seen[i] > 0:
		t.problem(line, fmt.Sprintf("%s has a row already, in line %d", record[0], t.seen[i]), "one row for each place")
		return
	}
	t.seen[i] = line
	if len(record) != len(t.column) {
		t.problem(line, fmt.Sprintf("%s has %d cells, the header %d", record[0], len(record), len(t.column)), "one cell for each column; it may be empty")
	}
	for c := 1; c < min(len(record), len(t.column)); c++ {
		j := t.column[c]
		switch {
		case record[c] == "", i == j && slices.Contains([]string{"-", "–", "—", "x", "n/a"}, strings.ToLower(record[c])):
		case j < 0:
			t.attribute(row, c, i)
		default:
			t.roundTrip(row, c, i, j)
		}
	}
}

// number reads a decimal number within bounds.
func (t *matrix) number(row csvfile.Row, c int, what string, least, most float64) (float64, bool) {
	n, err := t.numbers.Read(row, c)
	if err != nil && !errors.Is(err, csvfile.ErrNoNumber) {
		t.problems = append(t.problems, err)
		return 0, false
	}
	x := n.Float()
	if err != nil || x < least || x > most {
		t.problem(row.Line, what+": "+csvfile.Quote(row.Cells[c]), fmt.Sprintf("a number from %v to %v", least, most))
		return 0, false
	}
	return x, true
}

func (t *matrix) attribute(row csvfile.Row, c, i int) {
	line := row.Line
	text := row.Cells[c]
	column := strings.ToLower(t.header.Cells[c])
	p := &t.topology.Places[i]
	what := p.Name + " " + column
	switch column {
	case weightColumn:
		w, err := t.numbers.Read(row, c)
		unclear := t.numbers.Assumed != "" && strings.ContainsAny(text, ".,") // 2.000 could mean two or two thousand
		if err != nil || unclear || w.Nanos != 0 || w.Whole < 1 || w.Whole > 1_000_000 {
			t.problem(line, fmt.Sprintf("%s: %q", what, text), "a whole number from 1 to 1000000")
			return
		}
		p.Weight = w.Whole
	case northColumn:
		p.North, _ = t.number(row, c, what, -90, 90)
	case eastColumn:
		p.East, _ = t.number(row, c, what, -180, 180)
	case utcColumn:
		if h, ok := t.number(row, c, what, -12, 14); ok {
			p.Offset = time.Duration(math.Round(h*60)) * time.Minute
		}
	case regionColumn:
		if !validName(text) {
			t.problem(line, fmt.Sprintf("%s: %q", what, text), "a word such as europe or north-america")
		}
		p.Region = text
	}
}

func (t *matrix) roundTrip(row csvfile.Row, c, i, j int) {
	what := fmt.Sprintf("%s to %s", t.topology.Places[i].Name, t.topology.Places[j].Name)
	if i == j {
		t.number(row, c, what, 0, 0)
		return
	}
	if ms, ok := t.number(row, c, what, 0.002, float64(MaxRTT/time.Millisecond)); ok {
		t.topology.OneWay[i][j] = time.Duration(math.Round(ms*500)) * time.Microsecond
	}
}

// finish reports missing rows and fills empty cells from the other direction.
func (t *matrix) finish() {
	if len(t.problems) > 0 {
		return // otherwise an invalid cell would also be reported as missing
	}
	for i, line := range t.seen {
		if line == 0 {
			t.problem(t.header.Line, fmt.Sprintf("%s has no row", t.topology.Places[i].Name), "a row for each place of the header; the other columns are weight, north, east, utc and region")
		}
	}
	d := t.topology.OneWay
	for i := range d {
		for j := range d {
			if i == j || d[i][j] > 0 {
				continue
			}
			d[i][j] = d[j][i]
			if d[j][i] == 0 && i < j && t.seen[i] > 0 && t.seen[j] > 0 {
				t.problem(t.seen[i], fmt.Sprintf("no round trip from %s to %s, nor back", t.topology.Places[i].Name, t.topology.Places[j].Name), "a number of ms in one of the two cells")
			}
		}
	}
}
