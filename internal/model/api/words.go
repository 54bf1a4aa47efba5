package api

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// periodNames are the periods in which rates are shown, by their length in seconds.
var periodNames = map[int64]string{60: "/min", 3600: "/h", 86400: "/day"}

// InPeriod returns the display unit for a limit written with the given period: " tokens/s" and 60
// give " tokens/min".
func InPeriod(unit string, seconds int64) string {
	if per, ok := periodNames[seconds]; ok {
		return strings.TrimSuffix(unit, "/s") + per
	}
	return unit
}

// PerPeriod converts a rate per second to a unit from [InPeriod].
func PerPeriod(x float64, unit string) float64 {
	for seconds, per := range periodNames {
		if strings.HasSuffix(unit, per) {
			return x * float64(seconds)
		}
	}
	return x
}

// RateWords writes a rate per second in a budget's unit, or in one from [InPeriod], to about
// four digits.
func RateWords(x float64, unit string) string {
	switch x = PerPeriod(x, unit); {
	case math.IsNaN(x) || math.IsInf(x, 0):
		return "?"
	case x < 0:
		return "-"
	case strings.HasPrefix(unit, "B/") && x >= 1:
		return humanize.SIWithDigits(x, 2, unit)
	case strings.HasPrefix(unit, "B/"):
		return NumberWords(x) + " " + unit
	}
	return NumberWords(x) + cmp.Or(unit, "/s")
}

// NumberWords writes x >= 0 with as many decimals as matter.
func NumberWords(x float64) string {
	switch {
	case x >= 1e15:
		return fmt.Sprintf("%.3g", x)
	case x >= 100 || x == math.Trunc(x):
		return humanize.Comma(int64(math.Round(x)))
	case x >= 1:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", x), ".0")
	case x < 0.001 && x > 0: // a demand that decays towards 0
		return "<0.001"
	}
	return fmt.Sprintf("%.3g", x)
}

// TimeWords formats a past time, with its date if it is more than 12 hours ago. It uses UTC,
// because nodes and operators are in many time zones.
func TimeWords(t, now time.Time) string {
	if now.Sub(t) > 12*time.Hour {
		return t.UTC().Format("2006-01-02 15:04 MST")
	}
	return t.UTC().Format("15:04 MST")
}

// Abbreviate returns the first limit items, followed by "and N more" if there are more.
func Abbreviate(items []string, limit int) []string {
	if len(items) <= limit {
		return items
	}
	return append(items[:limit:limit], fmt.Sprintf("and %d more", len(items)-limit))
}
