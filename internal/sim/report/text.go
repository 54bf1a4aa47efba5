package report

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// Clean makes untrusted text safe to show on one line. It replaces unprintable runes (control
// characters, terminal escapes, bidirectional marks) with spaces and truncates to n runes.
func Clean(s string, n int) string {
	var b strings.Builder
	count := 0
	for _, r := range s {
		if count == n {
			b.WriteRune('…')
			break
		}
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			r = ' '
		}
		b.WriteRune(r)
		count++
	}
	return strings.TrimSpace(b.String())
}

// Count formats v as an integer with thousands separators.
func Count(v float64) string {
	if math.IsNaN(v) || math.Abs(v) > 1e15 {
		return "?"
	}
	return humanize.Comma(int64(math.Round(v)))
}

// Percent formats part/whole, or returns "–" if whole is not positive.
func Percent(part, whole float64) string {
	if whole <= 0 {
		return "–"
	}
	return Decimal(100*part/whole) + " %"
}

// Decimal formats v with one decimal place, or with none from 100 up.
func Decimal(v float64) string {
	if math.Abs(v) >= 99.95 {
		return Count(v)
	}
	return strconv.FormatFloat(v, 'f', 1, 64)
}

// Seconds formats a duration in µs, ms or s.
func Seconds(d time.Duration) string {
	switch {
	case d == 0:
		return "0 s"
	case d.Abs() < time.Millisecond:
		return strconv.FormatInt(d.Microseconds(), 10) + " µs"
	case d.Abs() < time.Second:
		return strconv.FormatInt(d.Round(time.Millisecond).Milliseconds(), 10) + " ms"
	}
	return Trimmed(d.Seconds(), 2) + " s"
}

// Trimmed formats v with at most the given number of decimal places and no trailing zeros.
func Trimmed(v float64, decimals int) string {
	s := strconv.FormatFloat(v, 'f', decimals, 64)
	if strings.Contains(s, ".") {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s
}

// Size formats bytes in decimal units.
func Size(v float64) string {
	switch {
	case v >= 1e6:
		return Trimmed(v/1e6, 1) + " MB"
	case v >= 1e3:
		return Trimmed(v/1e3, 1) + " kB"
	}
	return Count(v) + " B"
}
