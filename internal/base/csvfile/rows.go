package csvfile

import (
	"bytes"
	"errors"
	"io"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
)

// maxRowLines is the most lines that one row may span, through line breaks in quoted cells.
const maxRowLines = 50

// Rows reads a long table that need not have a header, and in which a damaged row must not affect
// the others. Unlike [Reader], it continues after a row with an unclosed quote, and it allocates
// only one string for most rows.
type Rows struct {
	// Unended is the number of the file's last line if that has no line end, and otherwise 0. It is
	// set by the time that Next returns that line.
	Unended int

	src       source
	separator byte
	count     int
	ahead     []line // lines that were read but not returned yet
	err       error  // the error to return after them
	cells     []string
}

// OpenRows returns the rows of a text. It chooses the separator under which the first rows have
// the highest total score.
func OpenRows(r io.Reader, score func(cells []string) int) *Rows {
	t := &Rows{src: source{lines: textfile.NewLines(r, maxLineBytes)}, separator: separators[0]}
	for filled := 0; filled < headerLines && t.readAhead(); {
		if strings.TrimSpace(t.ahead[len(t.ahead)-1].text) != "" {
			filled++
		} else {
			t.ahead = t.ahead[:len(t.ahead)-1]
		}
	}
	best := 0
	for _, s := range []byte(separators) {
		sum := 0
		for _, l := range t.ahead {
			if cells, state := splitCells(nil, l.text, s); state == complete && trim(cells) {
				sum += score(trimEnd(cells))
			}
		}
		if sum > best {
			best = sum
			t.separator = s
		}
	}
	return t
}

func (t *Rows) readLine() (line, bool) {
	if t.err != nil {
		return line{}, false
	}
	text, err := t.src.next()
	t.err = err
	if err != nil {
		return line{}, false
	}
	t.count++
	if len(bytes.TrimSpace(text)) > 0 && text[len(text)-1] != '\n' {
		t.Unended = t.count
	}
	return line{t.count, string(text)}, true
}

func (t *Rows) readAhead() bool {
	l, ok := t.readLine()
	if ok {
		t.ahead = append(t.ahead, l)
	}
	return ok
}

func (t *Rows) nextLine() (l line, ok bool) {
	if len(t.ahead) == 0 {
		return t.readLine()
	}
	l = t.ahead[0]
	t.ahead = t.ahead[1:]
	return l, true
}

// Next returns the next row that has any text, without the empty cells at its end. The cells are
// valid until the next call. An [*Error] concerns only one line, and the caller may go on. Any other
// error is final, and [io.EOF] marks the end.
func (t *Rows) Next() (Row, error) {
	for {
		l, ok := t.nextLine()
		if !ok {
			return Row{}, t.err
		}
		var state cellsState
		if t.cells, state = splitCells(t.cells[:0], l.text, t.separator); state == open {
			state = t.continueRow(l.text)
		}
		if state != complete {
			return Row{}, &Error{l.number, 0, "the quotes do not match", "close the quotes, or write the cell without any"}
		}
		if trim(t.cells) {
			return Row{l.number, trimEnd(t.cells)}, nil
		}
	}
}

// continueRow adds lines to a row that ends inside a quoted cell. It consumes them only if they
// complete the row.
func (t *Rows) continueRow(text string) cellsState {
	state := open
	for n := 0; state == open && n < maxRowLines; n++ {
		if n >= len(t.ahead) && !t.readAhead() { // there are no more lines
			break
		}
		// A line that starts with a quoted cell is the next row of a file that quotes all cells.
		if next := t.ahead[n].text; len(next) > 2 && next[0] == '"' && next[1] != '"' && next[1] != t.separator {
			break
		}
		text += t.ahead[n].text
		if t.cells, state = splitCells(t.cells[:0], text, t.separator); state == complete {
			t.ahead = t.ahead[n+1:]
		}
	}
	return state
}

type cellsState int

const (
	complete  cellsState = iota
	open                 // the text ends inside a quoted cell
	malformed            // text follows a closing quote
)

// splitCells appends the cells of a row. A quote has a meaning only at the start of a cell.
func splitCells(cells []string, text string, separator byte) ([]string, cellsState) {
	for {
		quoted, isQuoted := strings.CutPrefix(strings.TrimLeft(text, " "), `"`)
		var cell string
		if isQuoted {
			end := closingQuote(quoted)
			if end < 0 {
				return cells, open
			}
			cell, text = strings.ReplaceAll(quoted[:end], `""`, `"`), quoted[end+1:]
		}
		end := strings.IndexByte(text, separator)
		if end < 0 {
			end = len(text)
		}
		if !isQuoted {
			cell = text[:end]
		} else if strings.TrimSpace(text[:end]) != "" {
			return cells, malformed
		}
		cells = append(cells, cell)
		if end == len(text) {
			return cells, complete
		}
		text = text[end+1:]
	}
}

// closingQuote returns the index of the first quote that is not doubled, or -1.
func closingQuote(text string) int {
	for i := 0; i < len(text); i++ {
		if text[i] == '"' {
			if i+1 == len(text) || text[i+1] != '"' {
				return i
			}
			i++
		}
	}
	return -1
}

// HasSeparator reports whether a cell contains any character that may separate cells.
func HasSeparator(cell string) bool { return strings.ContainsAny(cell, separators) }

// IsRounded reports whether a cell is a long number that a spreadsheet has rounded, as in 1.23E+15.
func IsRounded(cell string) bool {
	return strings.Contains(cell, "E+") && roundedNumber.MatchString(cell)
}

// CountLines returns the number of lines of a text. It stops reading once there are more than most.
func CountLines(r io.Reader, most int) (lines int, err error) {
	r = textfile.Decode(r)
	buf, last := make([]byte, 64<<10), byte('\n')
	for lines <= most && err == nil {
		var n int
		if n, err = r.Read(buf); n == 0 {
			continue
		}
		b := buf[:n]
		lines += bytes.Count(b, []byte("\n")) + bytes.Count(b, []byte("\r")) - bytes.Count(b, []byte("\r\n"))
		if last == '\r' && b[0] == '\n' {
			lines--
		}
		last = b[n-1]
	}
	if !errors.Is(err, io.EOF) {
		return lines, err
	}
	if last != '\n' && last != '\r' {
		lines++
	}
	return lines, nil
}
