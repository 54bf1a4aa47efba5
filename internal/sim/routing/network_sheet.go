package routing

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// sheet is a CSV file with a name in each row. It keeps the first error, so that a caller can
// read a whole row and check once.
type sheet struct {
	header   csvfile.Row
	rows     []csvfile.Row
	numbers  *csvfile.Numbers
	warnings []string
	err      error
}

// openSheet reads 1 to maxRows rows, each as wide as the header. shape describes the expected
// format in error messages.
func openSheet(text []byte, score csvfile.Score, maxRows int, shape string) (*sheet, error) {
	r, err := csvfile.Open(bytes.NewReader(text), score)
	if errors.Is(err, io.EOF) {
		return nil, yamlfile.Wrong("the file is empty", shape)
	} else if err != nil {
		return nil, err
	}
	rows, err := r.Peek(len(text) + 1)
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	s, width := &sheet{header: r.Header}, len(r.Header.Cells)
	for _, row := range rows {
		if csvfile.IsTotal(row.Cells[0]) {
			s.warnings = append(s.warnings, fmt.Sprintf("line %d is ignored as a row of totals; if %s is a name, choose another", row.Line, csvfile.Quote(row.Cells[0])))
			continue
		}
		if len(row.Cells) < width || strings.Join(row.Cells[width:], "") != "" {
			return nil, row.Fault(-1, fmt.Sprintf("the row has %d cells and the header %d", len(row.Cells), width), "write a cell for each column, and quote numbers that contain the separator")
		}
		s.rows = append(s.rows, row)
	}
	if len(s.rows) == 0 {
		return nil, r.Header.Fault(-1, "there are no rows below the header", shape)
	}
	if len(s.rows) > maxRows {
		return nil, s.rows[maxRows].Fault(-1, fmt.Sprintf("there are more than %d rows", maxRows), "merge those that are near each other")
	}
	columns := make([]int, width)
	for c := range columns {
		columns[c] = c
	}
	s.numbers = r.Numbers(columns...)
	s.numbers.Unit = "ms"
	return s, nil
}

func (s *sheet) fail(row csvfile.Row, cell int, err error) {
	if wrong, ok := errors.AsType[*yamlfile.ValueError](err); ok {
		err = row.Fault(cell, wrong.What, wrong.Fix)
	}
	if s.err == nil {
		s.err = err
	}
}

func (s *sheet) finish() ([]string, error) {
	if s.numbers.Assumed != "" {
		s.warnings = append(s.warnings, "the point in "+s.numbers.Assumed+" is read as a decimal point")
	}
	return s.warnings, s.err
}

// heading splits a header cell such as "Capacity (req/s)" or "queue_ms" into word and unit.
func heading(cell string) (word, unit string) {
	cell = strings.Replace(strings.ToLower(cell), " time", "", 1)
	if at := strings.IndexAny(cell, " _([/"); at >= 0 {
		word, unit = cell[:at], strings.Trim(cell[at:], " _()[]")
		if unit == "rate" || unit == "count" { // as in "request rate"
			unit = ""
		}
		return word, unit
	}
	if cell == "rpm" {
		return cell, "/min"
	}
	return cell, ""
}

// column returns the index of a header cell whose heading is one of words, or -1 if there is none.
// Earlier words take precedence.
func column(cells []string, words ...string) int {
	for _, want := range words {
		if c := slices.IndexFunc(cells, func(cell string) bool { word, _ := heading(cell); return word == want }); c >= 0 {
			return c
		}
	}
	return -1
}

// name reads a name from a cell, and records an error if the name is invalid or already in before.
func (s *sheet) name(row csvfile.Row, cell int, before []string) string {
	name := row.Cells[cell]
	switch {
	case name == "" || len(name) > 64 || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		s.fail(row, cell, yamlfile.Wrong(csvfile.Quote(name)+" cannot be a name", "write 1 to 64 characters, and save the file as UTF-8"))
	case slices.Contains(before, name):
		s.fail(row, cell, yamlfile.Wrong(csvfile.Quote(name)+" is there twice", "write one row or column for each name"))
	}
	return name
}

// rate reads a number in the unit of its column, or a rate with its own unit.
func (s *sheet) rate(row csvfile.Row, cell int) float64 {
	text := row.Cells[cell]
	number, err := s.numbers.Read(row, cell)
	rate := number.Float()
	if errors.Is(err, csvfile.ErrNoNumber) || strings.HasSuffix(text, "ms") {
		rate, err = parseRate(text, &s.warnings)
	} else if _, unit := heading(s.header.Cells[cell]); unit != "" {
		// Find the unit's conversion factor by parsing a rate of 86400 in that unit. 86400, the
		// seconds in a day, divides exactly by every common period.
		daily, wrong := parseRate("86400 "+strings.ReplaceAll(unit, "_", " "), &s.warnings)
		rate = rate * daily / 86400
		if wrong != nil {
			s.fail(s.header, cell, yamlfile.Wrong(csvfile.Quote(unit)+" is not a unit of requests per time", "write req/s or req/min"))
		}
	}
	s.fail(row, cell, err)
	s.fail(row, cell, checkRate(text, rate))
	return rate
}

// seconds reads a cell in milliseconds and returns it in seconds. A missing column or an empty cell
// gives the fallback.
func (s *sheet) seconds(row csvfile.Row, cell int, least, fallback float64) float64 {
	if cell < 0 || slices.Contains([]string{"", "-", "n/a"}, strings.ToLower(row.Cells[cell])) {
		return fallback
	}
	if _, unit := heading(s.header.Cells[cell]); slices.Contains([]string{"s", "sec", "seconds", "µs"}, unit) {
		s.fail(s.header, cell, yamlfile.Wrong("the column is in "+unit, "write milliseconds"))
	}
	number, err := s.numbers.Read(row, cell)
	ms := number.Float()
	outOfRange := err == nil && (ms < least || ms > 1000*maxSeconds)
	if errors.Is(err, csvfile.ErrNoNumber) || outOfRange {
		err = yamlfile.Wrong(csvfile.Quote(row.Cells[cell])+" is not a usable time", fmt.Sprintf("write milliseconds from %g to %d", least, 1000*maxSeconds))
	}
	s.fail(row, cell, err)
	return ms / 1000
}
