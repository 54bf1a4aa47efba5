// Package csvfile reads CSV files as spreadsheets and scripts save them, one row at a time.
//
// It detects the separator and the header, skips titles, comments and empty rows, and parses
// numbers and times in the formats of different locales. An ambiguous value is resolved from the
// rest of the file, or rejected. The caller interprets the columns.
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

// Error is an error in a CSV file, with its location.
type Error struct {
	Line, Column int // 1-based, with columns counted in cells; 0 if not applicable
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

// Fault returns an error for the cell with the given index, or for the entire row if cell is -1.
func (r Row) Fault(cell int, what, fix string) error { return &Error{r.Line, cell + 1, what, fix} }

// Reader reads the rows below the header.
type Reader struct {
	Header Row // without empty cells at its end
	Above  int // rows of text that were skipped above the header

	csv   *csv.Reader
	width int   // number of header cells, including empty trailing ones
	ahead []Row // rows read by Peek that Next has not returned yet
	err   error // the error to return after the rows in ahead
}

// Score rates how much a row looks like the header, given the rows below it. 0 means not at all.
type Score func(cells []string, below []Row) int

// Open finds the header of a CSV file, and returns a Reader for the rows below it. It tries every
// separator on each of the first rows, and takes the combination with the highest score. If all
// scores are 0, it takes the first row with the most cells, so that the caller can report which
// columns that row lacks. The error is [io.EOF] if there are no rows.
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
				t.Header = Row{row.Line, trimEnd(row.Cells)}
				t.Above = i
				t.width = len(row.Cells)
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
	c.Comma = separator
	c.FieldsPerRecord = -1
	c.TrimLeadingSpace = separator != '\t'
	return c
}

// split parses each line separately, so that an unbalanced quote in a title cannot affect later
// lines.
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

// Peek returns the next n rows without consuming them. If it returns fewer, the error says why.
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
		if !slices.Equal(cells, t.Header.Cells) { // concatenated files repeat the header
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

// errorCell matches a spreadsheet error value at the start of a row: #N/A, #REF! or #####. Such a
// row is damaged data, not a comment.
var errorCell = regexp.MustCompile(`^#(##+|N/?[AVD]|[\p{Lu}/0]+[!?])[` + separators + `]`)

func (s *source) next() ([]byte, error) {
	text, err := s.lines.Next()
	if len(text) > 0 && text[0] == '#' && !errorCell.Match(text) {
		return []byte("\n"), nil
	}
	return text, err
}

// top reads the first lines of the file, which are searched for the header.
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
