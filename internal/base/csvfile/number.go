package csvfile

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Number is a decimal number, truncated to nine decimals. Whole and Nanos have the same sign.
type Number struct{ Whole, Nanos int64 }

// Float is the number as a float.
func (n Number) Float() float64 { return (float64(float64(n.Whole)*1e9) + float64(n.Nanos)) / 1e9 }

// String writes the number with a decimal point. It avoids three decimals, which could be taken for thousands.
func (n Number) String() string {
	fraction := strings.TrimRight(fmt.Sprintf("%09d", max(n.Nanos, -n.Nanos)), "0")
	if len(fraction) == 3 {
		fraction += "0"
	}
	text := strings.TrimSuffix(fmt.Sprintf("%d.%s", max(n.Whole, -n.Whole), fraction), ".")
	if n.Whole < 0 || n.Nanos < 0 {
		return "-" + text
	}
	return text
}

// ErrTwoReadings means that a number such as 1,500 depends on a decimal mark that is not known.
var ErrTwoReadings = errors.New("the number has two readings")

// ReadNumber reads a number without its table. mark is the decimal mark for a number that has two readings, or 0.
// shows is the only mark with which the number is valid, or 0. The error is [ErrNoNumber] or [ErrTwoReadings].
func ReadNumber(text string, mark byte) (n Number, shows byte, err error) {
	r := new(Numbers).readings(text)
	switch shows = r.mark(); {
	case !r.pointOK && !r.commaOK:
		return n, 0, ErrNoNumber
	case cmp.Or(shows, mark) == ',':
		return r.comma, shows, nil
	case cmp.Or(shows, mark) == 0 && r.point != r.comma:
		return n, 0, ErrTwoReadings
	}
	return r.point, shows, nil
}

// ErrNoNumber means that a cell is not a number in any supported format. The caller adds advice
// to the message.
var ErrNoNumber = errors.New("not a number")

// lookAhead is how many rows are searched for a number that shows the decimal mark.
const lookAhead = 10_000

// Numbers reads the numbers of a table, which all have the same decimal mark.
type Numbers struct {
	// Mark is the decimal mark, '.' or ','. If it is 0, it is detected from the table's numbers.
	Mark byte
	// Unit may follow a number, as in "12 ms".
	Unit string
	// Assumed is set if the decimal mark was guessed: it names an ambiguous cell, such as 1.500,
	// that was read with a decimal point only because the file is comma-separated. It is cleared
	// once another number confirms the decimal point.
	Assumed string

	table   *Reader
	columns []int
	source  string // the cell that decided Mark
}

// Numbers returns a reader for the numbers in the given columns.
func (t *Reader) Numbers(columns ...int) *Numbers { return &Numbers{table: t, columns: columns} }

// Read reads one cell. The error is [ErrNoNumber]
// or an [*Error].
func (n *Numbers) Read(row Row, cell int) (Number, error) {
	text := row.Cells[cell]
	if n.Mark != 0 && n.Assumed == "" { // fast path: the decimal mark is known
		whole, fraction, _ := strings.Cut(text, string(n.Mark))
		if x, ok := fromDigits(whole+fraction, len(whole)); ok && whole != "" {
			return x, nil
		}
	}
	r := n.readings(text)
	switch {
	case !r.pointOK && !r.commaOK:
		return Number{}, ErrNoNumber
	case r.pointOK && r.commaOK && r.point == r.comma:
		return r.point, nil
	case n.Mark == 0 && !n.findMark(row):
		if n.table.csv.Comma != ',' || strings.Contains(text, ",") {
			small, large := min(r.point.Float(), r.comma.Float()), max(r.point.Float(), r.comma.Float())
			return Number{}, row.Fault(cell, fmt.Sprintf("%s may mean %.6g or %.6g", Quote(text), small, large),
				"save the numbers without thousands separators, or with two or four decimals")
		}
		n.decide('.', row, cell)
		n.Assumed = n.source
	}
	if mark := r.mark(); mark == n.Mark {
		n.Assumed = ""
	} else if mark != 0 {
		return Number{}, n.mixed(row, cell)
	}
	if n.Mark == ',' {
		return r.comma, nil
	}
	return r.point, nil
}

func (n *Numbers) mixed(row Row, cell int) error {
	what := Quote(row.Cells[cell]) + " does not fit the decimal " + map[byte]string{'.': "point", ',': "comma"}[n.Mark]
	if n.source != "" {
		what += " of " + n.source
	}
	return row.Fault(cell, what, "write all numbers with the same decimal mark")
}

// findMark detects the decimal mark from the first unambiguous number, from row onward.
func (n *Numbers) findMark(row Row) bool {
	below, _ := n.table.Peek(lookAhead) // Next returns any error when it reaches that row
	for _, row := range append([]Row{row}, below...) {
		for _, c := range n.columns {
			if c < 0 || c >= len(row.Cells) {
				continue
			}
			if mark := n.readings(row.Cells[c]).mark(); mark != 0 {
				n.decide(mark, row, c)
				return true
			}
		}
	}
	return false
}

func (n *Numbers) decide(mark byte, row Row, cell int) {
	n.Mark, n.source = mark, fmt.Sprintf("%s on line %d", Quote(row.Cells[cell]), row.Line)
}

// readings are the values of a cell with a decimal point and with a decimal comma.
type readings struct {
	point, comma     Number
	pointOK, commaOK bool
}

func (n *Numbers) readings(text string) (r readings) {
	text = strings.TrimSpace(strings.Map(plainRune, strings.TrimSuffix(text, n.Unit)))
	r.point, r.pointOK = parseNumber(text, ".", ",")
	r.comma, r.commaOK = parseNumber(text, ",", ".")
	return r
}

// mark returns the only decimal mark with which the cell is valid, or 0.
func (r readings) mark() byte {
	switch {
	case r.pointOK == r.commaOK:
		return 0
	case r.pointOK:
		return '.'
	}
	return ','
}

// plainRune maps typographic and full-width characters to ASCII.
func plainRune(r rune) rune {
	switch {
	case r == '\u00a0', r == '\u202f', r == '\u2009', r == '\'', r == '’':
		return ' '
	case r == '−':
		return '-'
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	}
	return r
}

// parseNumber reads a number with the given decimal mark and thousands separator.
func parseNumber(text, mark, thousands string) (Number, bool) {
	text, negative := strings.CutPrefix(text, "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	exponent := 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		e, err := strconv.ParseInt(text[i+1:], 10, 10)
		if err != nil || strings.Contains(text, thousands) {
			return Number{}, false
		}
		text, exponent = text[:i], int(e)
	}
	whole, fraction, _ := strings.Cut(text, mark)
	if strings.Contains(whole, " ") {
		thousands = " "
	}
	whole, ok := ungroup(whole, thousands)
	if !ok || whole == "" && fraction == "" {
		return Number{}, false
	}
	n, ok := fromDigits(whole+fraction, len(whole)+exponent)
	if negative {
		n = Number{-n.Whole, -n.Nanos}
	}
	return n, ok
}

// ungroup removes thousands separators, if they are where they belong: 1,234,567,
// or in India 12,34,567.
func ungroup(whole, separator string) (string, bool) {
	last := strings.LastIndex(whole, separator)
	if last < 0 {
		return whole, true
	}
	if len(whole)-last != len(",000") || whole[0] == '0' {
		return "", false
	}
	for i, group := range strings.Split(whole[:last], separator) {
		if len(group) > 3 || len(group) < min(i+1, 2) {
			return "", false
		}
	}
	return strings.ReplaceAll(whole, separator, ""), true
}

// fromDigits reads digits that have their decimal point at the index point.
func fromDigits(digits string, point int) (n Number, ok bool) {
	for i := range len(digits) {
		if digits[i] < '0' || digits[i] > '9' {
			return Number{}, false
		}
	}
	digit := func(i int) int64 {
		if i < 0 || i >= len(digits) {
			return 0
		}
		return int64(digits[i] - '0')
	}
	for i := range point {
		if n.Whole >= 9e17 {
			return Number{}, false
		}
		n.Whole = n.Whole*10 + digit(i)
	}
	for i := range 9 {
		n.Nanos = n.Nanos*10 + digit(point+i)
	}
	return n, true
}
