package keyfile

import (
	"errors"
	"regexp"

	"github.com/subak-io/subak/internal/base/csvfile"
)

// formattedNumber matches the start of an amount whose number is more than digits.
var formattedNumber = regexp.MustCompile(`(?i)^(\$?\s*)(\d[\d.,'’\pZ]*[.,'’\pZ]\d+(?:e[+-]\d+)?|\d+e[+-]\d+)(.*)$`)

// numbers rewrites the numbers of a spreadsheet, such as 12.500,00, in the syntax of the configuration.
type numbers struct {
	mark byte // the decimal mark for a number with two readings, or 0

	point, comma bool // a number was valid only with that mark
	lackedMark   bool
}

// plain leaves an amount as it is if its number is not valid or has two readings, so that the parser explains that.
func (n *numbers) plain(amount string) string {
	m := formattedNumber.FindStringSubmatch(amount)
	if m == nil {
		return amount
	}
	number, shows, err := csvfile.ReadNumber(m[2], n.mark)
	if err != nil {
		n.lackedMark = n.lackedMark || errors.Is(err, csvfile.ErrTwoReadings)
		return amount
	}
	n.point, n.comma = n.point || shows == '.', n.comma || shows == ','
	return m[1] + number.String() + m[3]
}

// missedMark returns the decimal mark if a number has lacked it and the file's other numbers agree on it, or else 0.
func (n *numbers) missedMark() byte {
	switch {
	case !n.lackedMark || n.point == n.comma:
		return 0
	case n.point:
		return '.'
	}
	return ','
}
