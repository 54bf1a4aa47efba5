package history

import (
	"cmp"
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
		concernsLimit := l == v.Limit || l == Poll && v.Limit == Batch // a batch is charged when it is polled
		concernsKey := key == v.Key || v.Key == ""
		return concernsLimit && concernsKey && !s.Sent.After(v.At)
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
	for _, hold := range h.Holds {
		if shown(hold.Span, Held, hold.Key) {
			add(hold.Sent, "%s; settling until %v later: %s", hold.Request, hold.Settling.Done.Sub(hold.Sent), hold.Result)
		}
	}
	for _, b := range h.Bills {
		if v.Key == "" && (shown(b.Span, Dollars, "") || shown(b.Span, Batch, "")) {
			add(b.Sent, "%s: the bill has %d calls for $%g, and batches for $%g, complete: %t%s %s", Name(b.Node), b.Calls, b.USD, b.BatchUSD, b.Complete, h.times(b.Missing...), b.Note)
		}
	}
	for _, x := range h.Exports {
		if shown(x.Span, x.Limit, x.Key) {
			add(x.Sent, "%s: the export of %s has %g for %s, exact: %t%s %s", Name(x.Node), x.Month.Month(), x.AtLeast, x.Key, x.Exact, h.times(x.Missing...), x.Note)
		}
	}
	listed := map[string]bool{}
	for _, l := range h.Losses {
		if text := fmt.Sprintf("the loss %s%s: %.200s", l.ID, h.times(l.Covers), l.Cause); !listed[text] {
			listed[text] = true
			add(l.Seen, "== %s lists %s", Name(l.Node), text)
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

// times formats spans in seconds since the start of the run.
func (h *History) times(spans ...Span) (text string) {
	for _, s := range spans {
		from := "the start"
		if since := s.Sent.Sub(h.Events[0].At); since >= 0 {
			from = fmt.Sprintf("%.3f", since.Seconds())
		}
		text += fmt.Sprintf(" [from %s to %.3f]", from, s.Done.Sub(h.Events[0].At).Seconds())
	}
	return text
}

func (r Request) String() string {
	text := fmt.Sprintf("%s: %s %s", Name(r.Node), r.Key, r.Outcome)
	if r.Limit == Batch || r.Limit == Poll || r.Call != "" {
		text += fmt.Sprintf(" (%s)", cmp.Or(r.Call, string(r.Limit)))
	}
	if r.Outcome == Refused {
		text += fmt.Sprintf(" (%s, Retry-After %v)", r.Cause, r.RetryAfter)
	}
	if took := r.Done.Sub(r.Sent); took >= failover {
		text += fmt.Sprintf(" after %v", took.Round(time.Millisecond))
	}
	return text
}
