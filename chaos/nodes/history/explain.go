package history

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

type line struct {
	at   time.Time
	text string
}

// Explain returns the events and operations that are relevant to a violation, one per line, each
// with its time in seconds since the start.
func (h *History) Explain(v Violation) string {
	var lines []line
	add := func(at time.Time, format string, args ...any) {
		lines = append(lines, line{at, fmt.Sprintf(format, args...)})
	}
	for _, e := range h.Events {
		add(e.At, "%s", strings.Join(strings.Fields(fmt.Sprintf("== %s %s %s", e.Nodes, e.Kind, e.Note)), " "))
	}
	for _, s := range h.Stalls {
		add(s.Sent, "== a process stalled for %v", s.Done.Sub(s.Sent))
	}
	shown := func(s Span, l Limit, key string) bool {
		return l == v.Limit && (key == v.Key || v.Key == "") && !s.Sent.After(v.At)
	}
	for _, r := range h.Requests {
		if shown(r.Span, r.Limit, r.Key) {
			add(r.Sent, "%s", r)
		}
	}
	for _, r := range h.Readings {
		if v.Key != "" && shown(r.Span, r.Limit, r.Key) {
			add(r.Sent, "%s: %s has used %g", Name(r.Node), r.Key, r.Used)
		}
	}
	for _, o := range h.Overrides {
		if shown(o.Span, Large, o.Key) {
			add(o.Sent, "%s: block of %s set to %t, confirmed by [%s]", Name(o.Node), o.Key, o.Block, o.Confirmed)
		}
	}
	for _, b := range h.Bills {
		if v.Key == "" && shown(b.Span, Dollars, "") {
			add(b.Sent, "%s: the bill has %d calls and $%g, complete: %t", Name(b.Node), b.Calls, b.USD, b.Complete)
		}
	}
	add(v.At, "!! %s", &v)
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	var text strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&text, "%9.3f  %s\n", l.at.Sub(lines[0].at).Seconds(), l.text)
	}
	return text.String()
}

func (r Request) String() string {
	text := fmt.Sprintf("%s: %s %s", Name(r.Node), r.Key, r.Outcome)
	if r.Outcome == Refused {
		text += fmt.Sprintf(" (%s, Retry-After %v)", r.Cause, r.RetryAfter)
	}
	if took := r.Done.Sub(r.Sent); took >= failover {
		text += fmt.Sprintf(" after %v", took.Round(time.Millisecond))
	}
	return text
}
