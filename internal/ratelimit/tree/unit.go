package tree

import "strings"

// Unit is the length of a limit's window. Its values are those of the rate limit protocol's
// responses; 0 means no unit.
type Unit uint8

// The time units. Week comes last because it was added to the protocol later.
const (
	Second Unit = iota + 1
	Minute
	Hour
	Day
	Month
	Year
	Week
)

const day = 24 * 60 * 60

var units = [...]struct {
	name    string
	seconds int64
}{
	0:      {"UNKNOWN", 0},
	Second: {"SECOND", 1},
	Minute: {"MINUTE", 60},
	Hour:   {"HOUR", 60 * 60},
	Day:    {"DAY", day},
	Month:  {"MONTH", 30 * day},
	Year:   {"YEAR", 365 * day},
	Week:   {"WEEK", 7 * day},
}

// Seconds returns the unit's length, or 0 for an invalid unit.
func (u Unit) Seconds() int64 { return units[u.known()].seconds }

// String is the protocol's name, in upper case.
func (u Unit) String() string { return units[u.known()].name }

func (u Unit) known() Unit {
	if int(u) >= len(units) {
		return 0
	}
	return u
}

func unitNamed(name string) Unit {
	for u := range units {
		if strings.EqualFold(name, units[u].name) {
			return Unit(u)
		}
	}
	return 0
}
