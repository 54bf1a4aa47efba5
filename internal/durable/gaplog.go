package durable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/vmihailenco/msgpack/v5"
)

// These constants limit the number of gaps in the log, and the size of a gap, so that a gap fits
// into one datagram.
const (
	maxGaps    = 64
	maxName    = 64
	maxCause   = 600
	maxMissing = 8
)

// gapLog is a node's list of gaps, oldest first. Logs can be merged in any order, so all nodes
// converge on the same log.
type gapLog []Gap

// normalized truncates a gap to the size limits, and rounds its times, so that encoding it for the
// disk or the wire does not change it.
func normalized(g Gap) Gap {
	cut := func(s string, limit int) string { return strings.ToValidUTF8(s[:min(len(s), limit)], "") }
	g.ID = cut(g.ID, maxName)
	g.Kind = cut(g.Kind, maxName)
	g.Cause = cut(g.Cause, maxCause)
	for _, t := range []*time.Time{&g.From, &g.To, &g.Expires, &g.Accepted, &g.Recovered} {
		switch {
		case t.Before(time.Unix(0, 0)): // not Year, which disagrees with After about a time that has overflowed
			*t = time.Time{}
		case t.After(Forever):
			*t = Forever
		default:
			*t = t.UTC().Truncate(time.Millisecond)
		}
	}
	if g.Crash = g.Crash || strings.HasPrefix(g.ID, crashPrefix); g.Crash {
		g.Accepted = later(g.Accepted, g.To)
	}
	g.Missing = append([]Copy(nil), g.Missing[:min(len(g.Missing), maxMissing)]...)
	g.Fatal = max(0, min(g.Fatal, len(g.Missing)))
	return g
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// mergeGaps combines two reports of one event. The description is that of the later report.
func mergeGaps(a, b Gap) Gap {
	description := func(g Gap) []byte {
		text, _ := json.Marshal([]any{g.Kind, g.Cause, g.Missing, g.Fatal}) // cannot fail: only strings and numbers
		return text
	}
	if cmp.Or(a.To.Compare(b.To), bytes.Compare(description(a), description(b))) < 0 {
		a, b = b, a
	}
	a.From, a.Crash = earlier(a.From, b.From), a.Crash || b.Crash
	a.Expires = later(a.Expires, b.Expires)
	a.Accepted = later(a.Accepted, b.Accepted)
	a.Recovered = later(a.Recovered, b.Recovered)
	return a
}

func (l gapLog) find(id string) *Gap {
	if i := slices.IndexFunc(l, func(g Gap) bool { return g.ID == id }); i >= 0 {
		return &l[i]
	}
	return nil
}

// add merges a gap into the log, and reports whether that changed it.
func (l *gapLog) add(g Gap) (changed bool) {
	if g = normalized(g); g.ID == "" || g.To.IsZero() {
		return false
	}
	before := l.digest()
	l.insert(g)
	for len(*l) > maxGaps {
		i := l.leastImportant()
		evicted := (*l)[i]
		*l = slices.Delete(*l, i, i+1)
		if !evicted.Closed() && !isSummary(evicted) {
			l.insert(summaryOf(evicted))
		}
	}
	return l.digest() != before
}

func (l *gapLog) insert(g Gap) {
	if known := l.find(g.ID); known != nil {
		*known = mergeGaps(*known, g)
	} else {
		*l = append(*l, g)
	}
	slices.SortFunc(*l, func(a, b Gap) int { return cmp.Or(a.To.Compare(b.To), cmp.Compare(a.ID, b.ID)) })
}

// recover records that the missing facts of a gap have come back, and reports whether that is news.
func (l *gapLog) recover(now time.Time, id string) (changed bool) {
	known := l.find(id)
	if known == nil || known.Closed() {
		return false
	}
	g := *known
	g.Recovered = later(now, g.To)
	return l.add(g)
}

const summaryPrefix = "earlier-"

// summaryOf returns the record that stands for an evicted gap. The records of one kind merge into
// one that covers all their times, so a full log never makes an export look exact.
func summaryOf(g Gap) Gap {
	id := summaryPrefix + g.Kind
	if g.Crash {
		id = crashPrefix + id
	}
	return normalized(Gap{
		ID: id, Kind: g.Kind, From: g.From, To: g.To, Expires: g.Expires, Accepted: g.To,
		Cause: "several earlier losses or crashes, for whose records there was no room",
	})
}

func isSummary(g Gap) bool {
	return strings.HasPrefix(strings.TrimPrefix(g.ID, crashPrefix), summaryPrefix)
}

// leastImportant returns the index of the gap to evict: the oldest recovered gap, or else the
// oldest accepted one, or else the oldest. It ignores the current time, so that all nodes evict the
// same gap.
func (l gapLog) leastImportant() int {
	if i := slices.IndexFunc(l, func(g Gap) bool { return g.Closed() }); i >= 0 {
		return i
	}
	if i := slices.IndexFunc(l, func(g Gap) bool { return !isSummary(g) && !g.Accepted.Before(g.To) }); i >= 0 {
		return i
	}
	return max(0, slices.IndexFunc(l, func(g Gap) bool { return !isSummary(g) }))
}

// digest is equal for equal logs, and 0 for an empty one.
func (l gapLog) digest() uint64 {
	if len(l) == 0 {
		return 0
	}
	b, _ := msgpack.Marshal(l) // cannot fail: only strings, numbers and times
	return xxhash.Sum64(b)
}
