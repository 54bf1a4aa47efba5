package csvfile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Quote formats a cell for a message: truncated, and with invisible characters escaped.
func Quote(cell string) string {
	const maxRunes = 60
	if r := []rune(cell); len(r) > maxRunes {
		cell = string(r[:maxRunes]) + "..."
	}
	return strconv.Quote(cell)
}

// Text escapes untrusted text for a CSV cell, so that a spreadsheet does not evaluate it as a
// formula.
func Text(s string) string {
	// Also escape after each semicolon, which starts a new cell in some locales.
	return formula.ReplaceAllString(s, "$1'$2")
}

var formula = regexp.MustCompile(`(^|;)(["\s]*[=+@-])`)

// IsTotal reports whether a cell may be the label of a row that sums up the others. It may also be a name, so
// a caller must report what it makes of the row.
func IsTotal(cell string) bool {
	labels := []string{"total", "totals", "grand total", "sum", "average", "mean"}
	return slices.Contains(labels, strings.ToLower(strings.TrimSuffix(cell, ":")))
}

// Index looks up names in a list. Spreadsheets capitalize words, so case is ignored unless two
// names differ only by case.
type Index struct{ exact, folded map[string]int }

// NewIndex indexes names.
func NewIndex(names []string) Index {
	x := Index{map[string]int{}, map[string]int{}}
	for i, name := range names {
		x.exact[name] = i
		lower := strings.ToLower(name)
		if _, taken := x.folded[lower]; taken {
			i = -1
		}
		x.folded[lower] = i
	}
	return x
}

// Find returns the position of a name, or -1.
func (x Index) Find(name string) int {
	if i, ok := x.exact[name]; ok {
		return i
	}
	if i, ok := x.folded[strings.ToLower(name)]; ok {
		return i
	}
	return -1
}
