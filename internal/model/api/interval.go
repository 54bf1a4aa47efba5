package api

import (
	"slices"
	"strings"
	"time"
)

// Interval is a span of wall clock time.
type Interval struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// MergeIntervals sorts the intervals in place, and joins those that overlap or touch.
func MergeIntervals(all []Interval) (merged []Interval) {
	slices.SortFunc(all, func(a, b Interval) int { return a.From.Compare(b.From) })
	for _, next := range all {
		if n := len(merged); n == 0 || next.From.After(merged[n-1].To) {
			merged = append(merged, next)
		} else if next.To.After(merged[n-1].To) {
			merged[n-1].To = next.To
		}
	}
	return merged
}

// FormatIntervals writes each interval as FROM/TO (ISO 8601), with spaces between them. It rounds
// outwards to whole seconds.
func FormatIntervals(all []Interval) string {
	texts := make([]string, len(all))
	for i, v := range all {
		texts[i] = v.From.Format(time.RFC3339) + "/" + v.To.Add(time.Second-1).Format(time.RFC3339)
	}
	return strings.Join(texts, " ")
}
