// Package csvfile reads CSV as spreadsheets and scripts save it, one row at a time.
//
// It finds the separator and the header, skips titles, comments and empty rows, and
// reads numbers and times in the spellings of different countries. A value with two
// readings is decided by the rest of the file, or refused. What the columns mean is
// up to the caller.
package csvfile

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
)

const (
	separators   = ",;\t|"
	maxLineBytes = 64 << 10
	headerLines  = 200 // not counting empty lines and comments
)

// Error is a mistake in a table, with its place.
type Error struct {
	Line, Column int // from 1, a column being a cell; 0 where there is none
	What, Fix    string
}

func (e *Error) Error() string {
	where := ""
	if e.Column > 0 {
		where = fmt.Sprintf("line %d, column %d: ", e.Line, e.Column)
	} else if e.Line > 0 {
		where = fmt.Sprintf("line %d: ", e.Line)
	}
	return where + e.What + "; fix: " + e.Fix
}

// Row is one row, without the spaces around its cells.
type Row struct {
	Line  int
	Cells []string
}

// Fault makes an error about the cell with the given index, or with -1 about the row.
func (r Row) Fault(cell int, what, fix string) error { return &Error{r.Line, cell + 1, what, fix} }

// Reader reads the rows below the header.
type Reader struct {
	Header Row // without empty cells at its end
	Above  int // rows of text that were skipped above the header

	csv   *csv.Reader
	width int   // of the header as written
	ahead []Row // read, and not yet returned
	err   error // what follows ahead
}

// Score says how much a row looks like the header, given the rows below it. 0 means
// not at all.
type Score func(cells []string, below []Row) int

// Open takes the row and the separator with the best score as the header. If no row
// scores, it takes the first row with the most cells, so that the caller can say what
// is missing from it. The error is [io.EOF] if there are no rows.
func Open(r io.Reader, score Score) (*Reader, error) {
	src := &source{lines: textfile.NewLines(r, maxLineBytes)}
	top, err := src.top()
	if err != nil {
		return nil, err
	}
	t := &Reader{}
	best, separator := []int{0, 0}, ','
	for _, s := range separators {
		rows := split(top, s)
		for i, row := range rows {
			rank := []int{score(row.Cells, rows[i+1:]), 0}
			if rank[0] == 0 {
				rank[1] = len(trimEnd(row.Cells))
			}
			if slices.Compare(rank, best) > 0 {
				best, separator = rank, s
				t.Header, t.Above, t.width = Row{row.Line, trimEnd(row.Cells)}, i, len(row.Cells)
			}
		}
	}
	if t.width == 0 {
		return nil, io.EOF
	}
	src.rewind(top, t.Header.Line)
	t.csv = newCSV(src, separator)
	return t, nil
}

func newCSV(r io.Reader, separator rune) *csv.Reader {
	c := csv.NewReader(r)
	// TrimLeadingSpace would swallow empty cells between tabs.
	c.Comma, c.FieldsPerRecord, c.TrimLeadingSpace = separator, -1, separator != '\t'
	return c
}

// split parses each line by itself, so that a quote in a title does no harm.
func split(lines []line, separator rune) (rows []Row) {
	for _, l := range lines {
		c := newCSV(strings.NewReader(l.text), separator)
		c.LazyQuotes = true
		if cells, err := c.Read(); err == nil && trim(cells) {
			rows = append(rows, Row{l.number, cells})
		}
	}
	return rows
}

// trim trims each cell, and reports whether any has text.
func trim(cells []string) bool {
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return len(trimEnd(cells)) > 0
}

func trimEnd(cells []string) []string {
	for len(cells) > 0 && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

// Next returns the next row, or [io.EOF]. The caller checks its number of cells.
func (t *Reader) Next() (Row, error) {
	if len(t.ahead) == 0 {
		return t.read()
	}
	row := t.ahead[0]
	t.ahead = t.ahead[1:]
	return row, nil
}

// Peek returns the next n rows without taking them, or fewer and the reason.
func (t *Reader) Peek(n int) ([]Row, error) {
	for len(t.ahead) < n {
		row, err := t.read()
		if err != nil {
			return t.ahead, err
		}
		t.ahead = append(t.ahead, row)
	}
	return t.ahead[:n], nil
}

func (t *Reader) read() (Row, error) {
	for t.err == nil {
		var cells []string
		if cells, t.err = t.csv.Read(); t.err != nil || !trim(cells) {
			continue
		}
		if n := len(t.Header.Cells); len(cells) > n && len(cells) <= t.width && len(trimEnd(cells)) <= n {
			cells = cells[:n]
		}
		if !slices.Equal(cells, t.Header.Cells) { // joined files repeat the header
			line, _ := t.csv.FieldPos(0)
			return Row{t.Header.Line + line, cells}, nil
		}
	}
	if bad, ok := errors.AsType[*csv.ParseError](t.err); ok {
		return Row{}, &Error{t.Header.Line + bad.StartLine, 0, bad.Err.Error(), "close the quotes, or write the cell without any"}
	}
	return Row{}, t.err
}

// source is the text of a table, with empty lines in place of comments.
type source struct {
	lines *textfile.Lines
	rest  []byte
}

type line struct {
	number int
	text   string
}

// errorCell starts like a comment, but is a damaged row: #N/A, #REF! or #####.
var errorCell = regexp.MustCompile(`^#(##+|N/?[AVD]|[\p{Lu}/0]+[!?])[` + separators + `]`)

func (s *source) next() ([]byte, error) {
	text, err := s.lines.Next()
	if len(text) > 0 && text[0] == '#' && !errorCell.Match(text) {
		return []byte("\n"), nil
	}
	return text, err
}

// top reads the lines in which the header is looked for.
func (s *source) top() (lines []line, err error) {
	for n := 1; len(lines) < headerLines; n++ {
		text, err := s.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if len(bytes.TrimSpace(text)) > 0 {
			lines = append(lines, line{n, string(text)})
		}
	}
	return lines, nil
}

// rewind makes Read continue after the line with the given number.
func (s *source) rewind(top []line, after int) {
	for _, l := range top {
		if l.number > after {
			s.rest = append(s.rest, strings.Repeat("\n", l.number-after-1)+l.text...)
			after = l.number
		}
	}
}

func (s *source) Read(p []byte) (n int, err error) {
	for len(s.rest) == 0 && err == nil {
		s.rest, err = s.next()
	}
	n = copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, err
}
