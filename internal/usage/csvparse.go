package usage

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/model/epoch"
)

// csvParser parses an exported usage CSV. It also accepts a file that a spreadsheet has saved with
// another separator, title rows, sum rows, extra columns, or localized dates and numbers.
type csvParser struct {
	totals  *Totals
	columns map[string]int
	seen    map[Class]map[epoch.TenantID]bool
	warning error // the first indication that data is missing
}

// readSheet parses a usage CSV, and returns an error if its content is ambiguous. A non-nil warning
// means that the parsed totals are valid, but the file may have lost some data.
func readSheet(month string, data []byte) (b *Totals, warning, err error) {
	text, err := textfile.Read(bytes.NewReader(data), len(data)+1)
	if err != nil {
		return nil, nil, err
	}
	s := csvParser{totals: unbounded(month), seen: map[Class]map[epoch.TenantID]bool{}}
	rows := s.skipHeader(text)
	if rows == nil {
		return nil, nil, fmt.Errorf("no line has the columns %s", header)
	}
	for {
		row, err := rows.Read()
		if errors.Is(err, io.EOF) {
			return s.totals, cmp.Or(s.warning, s.checkTruncation()), nil
		}
		if err != nil {
			return nil, nil, err
		}
		line, _ := rows.FieldPos(0)
		if err := s.read(line, row); err != nil {
			s.warning = fmt.Errorf("line %d: %w", line, err)
			// A truncated last line does not invalidate the lines before it.
			if rest := text[rows.InputOffset():]; len(rest) > 0 || !errors.Is(err, errShort) {
				return nil, nil, s.warning
			}
		}
	}
}

// skipHeader finds the separator and the columns, and returns a reader of the rows below them.
func (s *csvParser) skipHeader(text []byte) *csv.Reader {
	for _, separator := range ",;\t|" {
		rows := csv.NewReader(bytes.NewReader(text))
		rows.Comma = separator
		rows.FieldsPerRecord = -1
		rows.LazyQuotes = true
		for range 20 { // skip up to this many title rows
			row, _ := rows.Read()
			s.columns = map[string]int{}
			for i, name := range slices.Backward(row) {
				s.columns[strings.ToLower(trim(name))] = i
			}
			if !slices.ContainsFunc(strings.Split(header, ","), func(name string) bool { _, ok := s.columns[name]; return !ok }) {
				return rows
			}
		}
	}
	return nil
}

func trim(cell string) string {
	return strings.TrimFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || r == '"' || r == '\'' })
}

var errShort = errors.New("it is cut short")

func (s *csvParser) read(line int, row []string) error {
	short := false
	cell := func(name string) string {
		if i := s.columns[name]; i < len(row) {
			return trim(row[i])
		}
		short = true
		return ""
	}
	c, tenant := Class{cell("budget"), cell("class")}, strings.ToLower(cell("tenant"))
	id, known := epoch.ParseID(tenant)
	known = known || tenant == "other"
	incomplete := c.Budget == "" || c.Name == "" || tenant == ""
	switch {
	case !known && incomplete: // a sum row or a remark
		return nil
	case tenant == "tenant": // a repeated header
		return nil
	}
	var counts [4]int64
	for i, column := range []string{"requests", "used", "refusals", "refused"} {
		text, ok := cell(column), false
		counts[i], ok = wholeNumber(text)
		if short || text == "" && s.columns[column] == len(row)-1 {
			return errShort
		} else if !ok {
			return fmt.Errorf("%s is %q, which is no whole number with all its digits", column, text)
		}
	}
	name, _ := url.PathUnescape(cell("name"))
	if !known && name != "" && looksNumeric(tenant) { // a spreadsheet converted the ID to a number, so derive it from the name
		id, known = epoch.IDOf(name), true
	}
	switch {
	case !known && !looksNumeric(tenant):
		return fmt.Errorf("tenant is %q, which is no id", tenant)
	case !sameMonth(cell("month"), s.totals.Month):
		return fmt.Errorf("month is %q, not %s", cell("month"), s.totals.Month)
	case !isPlainName(c.Budget) || !isPlainName(c.Name):
		return fmt.Errorf("budget and class are %q and %q, which are no names", c.Budget, c.Name)
	case !known:
		id = Other
		s.warning = cmp.Or(s.warning, fmt.Errorf("line %d: the tenant's id has become the number %s, so it counts as other", line, tenant))
	case s.seen[c][id]:
		return fmt.Errorf("tenant %s has two lines in one class", tenant)
	}
	if s.seen[c] == nil {
		s.seen[c] = map[epoch.TenantID]bool{}
	}
	s.seen[c][id] = s.seen[c][id] || known
	s.totals.Add(c, id, Account{strings.Clone(name), counts[0], counts[1], counts[2], counts[3]})
	return nil
}

// checkTruncation returns an error if a class lacks its "other" line, which is always written last.
func (s *csvParser) checkTruncation() error {
	for _, c := range s.totals.classes() {
		if !s.seen[c][Other] {
			return fmt.Errorf("it seems to be cut: class %s of %s lacks its last line, with the tenant other", c.Name, c.Budget)
		}
	}
	if len(s.seen) == 0 {
		return errors.New("it seems to be cut: it has no line below the header")
	}
	return nil
}

var (
	// wholePattern matches an integer with optional thousands separators, optionally followed by a
	// decimal fraction of one or two zeros. So "1.000" is read as a thousand, never as one.
	wholePattern   = regexp.MustCompile(`^([-+]?(?:\d+|[1-9]\d{0,2}(?:[,.'’ \x{a0}\x{202f}]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3}))(?:[.,]00?)?$`)
	numericPattern = regexp.MustCompile(`^\d[\d.,]*(?:e[-+]?\d+)?$`)
	digitsPattern  = regexp.MustCompile(`\d+`)
)

func looksNumeric(cell string) bool { return numericPattern.MatchString(cell) }

func wholeNumber(cell string) (int64, bool) {
	if n, err := strconv.ParseInt(cell, 10, 64); err == nil {
		return n, true
	}
	m := wholePattern.FindStringSubmatch(cell)
	if m == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.Map(func(r rune) rune {
		if r == '-' || unicode.IsDigit(r) {
			return r
		}
		return -1
	}, m[1]), 10, 64)
	return n, err == nil
}

// sameMonth reports whether a cell could be a localized spelling of the month or of its first day.
// The month is known from the file name, so the order of day, month and year does not matter.
func sameMonth(cell, month string) bool {
	first, _ := time.Parse(monthLayout, month)
	const serial1970 = 25569 // spreadsheets number the days from 1899-12-30
	if cell == month || cell == first.Format("20060102") || cell == strconv.FormatInt(first.Unix()/86400+serial1970, 10) {
		return true
	}
	// Treat any letters as the month's name, since it may be in any language.
	year, number := false, strings.ContainsFunc(strings.ReplaceAll(cell, "T", ""), unicode.IsLetter)
	for _, digits := range digitsPattern.FindAllString(cell, -1) {
		switch n, _ := strconv.Atoi(digits); {
		case !year && (n == first.Year() || n == first.Year()%100):
			year = true
		case n == int(first.Month()):
			number = true
		case n > 1 && n != 12: // other numbers can only be day 1 or a midnight time (0 or 12)
			return false
		}
	}
	return year && number
}
