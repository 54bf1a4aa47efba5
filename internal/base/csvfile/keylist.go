package csvfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/textfile"
)

// KeyList describes a file that lists keys: either one key on each line, or a table with a header.
type KeyList struct {
	// Column is the heading of the keys. If it is empty, a heading such as "key" or "API key" is used.
	Column            string
	MaxKeys, MaxBytes int
}

var (
	keyHeading = regexp.MustCompile(`(?i)^((x-)?api[ _-]?)?keys?$`)
	// A table may have several columns with these headings, so they count only in a plain list.
	listHeading = regexp.MustCompile(`(?i)^(id|(account|customer|org|organi[sz]ation|tenant|user)(s|[ _-]?id)?)$`)
	// A spreadsheet saves a long number in this form, without its last digits.
	roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)
	quotedCell    = regexp.MustCompile(`^"([^"]|"")*"$`)
	rowWithHash   = regexp.MustCompile(`(?m)^#\S`)
	exportHint    = regexp.MustCompile(`^(sep=.|#TYPE .*)\n`) // the first line from Excel or PowerShell
)

// Read returns the keys in the order of the file, without empty and repeated ones. Keys may be
// secrets, so no error quotes the file.
func (l KeyList) Read(r io.Reader) ([]string, error) {
	text, err := textfile.Read(r, l.MaxBytes)
	if err != nil {
		return nil, err
	}
	text = exportHint.ReplaceAll(text, []byte("\n"))
	keys := keySet{max: l.MaxKeys, seen: map[string]bool{}}
	// A row that starts with an ID such as #1001 must not be skipped as a comment.
	table, err := Open(bytes.NewReader(rowWithHash.ReplaceAll(text, []byte(" $0"))), func(cells []string, _ []Row) int {
		if slices.ContainsFunc(cells, l.isHeading) {
			return len(cells)
		}
		return 0
	})
	switch {
	case errors.Is(err, io.EOF):
		err = nil
	case err != nil:
	case table.width > 1 && slices.ContainsFunc(table.Header.Cells, l.isHeading):
		err = l.readTable(table, &keys)
	default:
		err = l.readLines(string(text), &keys)
	}
	if err == nil && len(keys.list) == 0 {
		err = &Error{What: "the file has no keys", Fix: "write one key on each line"}
	}
	return keys.list, err
}

func (l KeyList) isHeading(cell string) bool {
	if l.Column != "" {
		return strings.EqualFold(cell, l.Column)
	}
	return keyHeading.MatchString(cell)
}

func (l KeyList) readTable(table *Reader, keys *keySet) error {
	column := slices.IndexFunc(table.Header.Cells, l.isHeading)
	if slices.ContainsFunc(table.Header.Cells[column+1:], l.isHeading) {
		return table.Header.Fault(-1, "several columns could hold the keys", "give them different headings, and name one with --column")
	}
	for {
		row, err := table.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case len(row.Cells) <= column || len(trimEnd(row.Cells)) > table.width:
			return row.Fault(-1, fmt.Sprintf("the row has %d cells, and the header %d", len(row.Cells), table.width), "complete the row, and quote cells that contain the separator")
		}
		if err := keys.add(row.Line, row.Cells[column]); err != nil {
			return err
		}
	}
}

// readLines reads a plain list. A key of several parts contains commas, and so does a table whose
// heading was not recognized. Separators are therefore accepted only in quotes or under a heading.
func (l KeyList) readLines(text string, keys *keySet) error {
	number, heading := 0, ""
	for line := range strings.Lines(text) {
		number++
		key := strings.TrimSpace(line)
		quoted := quotedCell.MatchString(key)
		if quoted {
			key = strings.TrimSpace(strings.ReplaceAll(key[1:len(key)-1], `""`, `"`))
		}
		switch first := heading == "" && len(keys.list) == 0; {
		case key == "" || key == heading || strings.HasPrefix(line, "# "):
		case first && l.headsPlainList(key):
			heading = key
		case first && l.Column != "":
			return &Error{Line: number, What: "no column has the given heading", Fix: "compare --column with the file's header"}
		case heading == "" && !quoted && strings.ContainsAny(key, separators):
			return &Error{Line: number, What: `the line has several cells, but no column has the heading "key"`,
				Fix: `name the column of the keys with --column; if each whole line is a key, add "key" as the first line`}
		default:
			if err := keys.add(number, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// headsPlainList reports whether the first line of a plain list is a heading rather than a key. Unless
// the user has named the column, more words count as a heading here than in a table.
func (l KeyList) headsPlainList(line string) bool {
	return l.isHeading(line) || l.Column == "" && listHeading.MatchString(line)
}

// keySet collects distinct keys in order.
type keySet struct {
	max  int
	list []string
	seen map[string]bool
}

func (s *keySet) add(line int, key string) error {
	switch {
	case key == "" || s.seen[key]:
	case len(key) > maxLineBytes:
		return &Error{Line: line, What: "the key is longer than any that a request can have", Fix: "check that it is the right file"}
	case strings.ContainsRune(key, utf8.RuneError): // invalid UTF-8, or what was invalid UTF-16
		return &Error{Line: line, What: "the key is not UTF-8", Fix: "save the file as UTF-8 (in Excel: CSV UTF-8)"}
	case strings.ContainsFunc(key, unicode.IsControl):
		return &Error{Line: line, What: "the key contains a tab, a line break or another control character", Fix: "write one key in each row"}
	case roundedNumber.MatchString(key):
		return &Error{Line: line, What: "a spreadsheet has rounded the key, as in 1.23E+15", Fix: "import the column as text, and save the file again"}
	case len(s.list) == s.max:
		return &Error{What: fmt.Sprintf("the file has more than %d keys", s.max), Fix: "split it"}
	default:
		s.list, s.seen[key] = append(s.list, key), true
	}
	return nil
}
