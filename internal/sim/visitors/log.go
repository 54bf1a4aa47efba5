package visitors

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/sim"
)

// Limits on access logs.
const (
	logRequestsMax = 5_000_000 // in all files together; each takes 32 bytes
	logLineMax     = 1 << 20   // bytes
	junkAtStartMax = 10_000    // lines without a request, after which a file is not taken for a log
)

// How logged requests become pages.
const (
	pagePause = 2 * time.Second  // a pause of this length ends a client's page
	pageCut   = 10 * time.Second // ends the page of a client that never pauses
	// coarseGap separates the requests of a page that were logged with the same whole second.
	coarseGap = 5 * time.Millisecond
)

// Log collects the requests of access logs for one budget. Set the exported fields before the first
// call to [Log.Read].
type Log struct {
	Budget         string // lines of Subak's log that name another budget are skipped; empty for any
	Nodes, Classes []string
	Weights        []int // by node: its part of the clients for which the log names none of Nodes

	requests []logged
}

type logged struct {
	micros int64 // Unix time of arrival
	source
	coarse bool
}

// source is what the requests of one page have in common.
type source struct {
	client uint64
	cost   int32
	node   int16
	class  int8
}

// oddLines counts the lines of a file that need a warning for the same reason.
type oddLines struct {
	count, first int
	name         string // in the first of them
}

func (o *oddLines) add(line int, name string) {
	if o.count++; o.count == 1 {
		o.first, o.name = line, name
	}
}

// logFile is the state of reading one file.
type logFile struct {
	used, refused, coarse     int
	junk, budget, node, class oddLines
}

// Read adds the requests of one file, whose lines may be in any order. The warnings describe the
// lines that were skipped, and what was assumed about others.
func (l *Log) Read(r io.Reader) (warnings []string, err error) {
	var f logFile
	lines := textfile.NewLines(r, logLineMax)
	for n := 1; f.junk.count < junkAtStartMax || f.used+f.budget.count > 0; n++ {
		text, err := lines.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if text = bytes.TrimSpace(text); len(text) > 0 {
			l.add(&f, n, text)
		}
		if len(l.requests) > logRequestsMax {
			return nil, fmt.Errorf("line %d: the logs have more than %d million requests; fix: keep only the busiest hours", n, logRequestsMax/1_000_000)
		}
	}
	switch {
	case f.used > 0:
		return f.warnings(l), nil
	case f.budget.count > 0:
		return nil, fmt.Errorf("no request was charged to the budget %s (line %d has %.64q); fix: pass the configuration and the --budget that the log belongs to", cmp.Or(l.Budget, "of any rule"), f.budget.first, f.budget.name)
	case f.junk.count > 0:
		return nil, fmt.Errorf("it has no requests in a known format (line %d is %.64q); fix: give Subak's access log, a log in the common or combined format, a HAR file or a JSON list of pages", f.junk.first, f.junk.name)
	}
	return nil, errors.New("the file is empty")
}

func (l *Log) add(f *logFile, n int, text []byte) {
	line, ok := parseLogLine(text)
	if !ok {
		f.junk.add(n, string(text[:min(len(text), 64)]))
		return
	}
	chargedToBudget := line.budget != "" && (l.Budget == "" || line.budget == l.Budget)
	if line.own && !chargedToBudget { // only Subak's own log names budgets
		f.budget.add(n, line.budget)
		return
	}
	node, class := slices.Index(l.Nodes, line.node), slices.Index(l.Classes, line.class)
	if node < 0 {
		if line.node != "" {
			f.node.add(n, line.node)
		}
		r := sim.NewRand(line.client)
		node = r.Weighted(l.Weights)
	}
	if class < 0 && line.class != "" {
		f.class.add(n, line.class)
	}
	f.used++
	if line.refused {
		f.refused++
	}
	if line.coarse {
		f.coarse++
	}
	l.requests = append(l.requests, logged{line.arrived.UnixMicro(), source{line.client, int32(line.cost), int16(node), int8(max(class, 0))}, line.coarse})
}

func (f *logFile) warnings(l *Log) (warnings []string) {
	for _, c := range []struct {
		oddLines
		what string
	}{
		{f.junk, "skipped, not a request in a known format"},
		{f.budget, "skipped, not charged to the budget"},
		{f.node, "assigned to a node by client, because the configuration lacks the logged node"},
		{f.class, "counted in the class " + l.Classes[0] + ", because the configuration lacks the logged class"},
	} {
		if c.count == 1 {
			warnings = append(warnings, fmt.Sprintf("line %d %s: %.64q", c.first, c.what, c.name))
		} else if c.count > 1 {
			warnings = append(warnings, fmt.Sprintf("%d lines %s; the first is line %d: %.64q", c.count, c.what, c.first, c.name))
		}
	}
	if f.coarse > 0 {
		warnings = append(warnings, fmt.Sprintf("times are whole seconds, so a client's requests within a second are assumed to arrive %s apart", coarseGap))
	}
	if f.refused == f.used {
		warnings = append(warnings, "every request was refused; to log admitted requests too, set access_log.requests to all")
	}
	return warnings
}

// Replay is the part of a log that is simulated.
type Replay struct {
	Start    time.Time
	Span     time.Duration
	Visits   []LoggedVisit // in order, and timed from Start
	Requests int           // in Visits
	Logged   int           // the requests in the whole log
}

// LoggedVisit is a visit whose requests have one class and one cost.
type LoggedVisit struct {
	Visit
	Class int
	Cost  int64
}

// Busiest returns the pages that begin in the period of at most the given length in which they have
// the most requests. The log must not be empty. The seed places requests within whole seconds.
func (l *Log) Busiest(length time.Duration, seed uint64) Replay {
	pages := l.pages(seed)
	var best []loggedPage
	replay := Replay{Logged: len(l.requests)}
	for from, to, requests := 0, 0, 0; to < len(pages); to++ {
		for requests += len(pages[to]); pages[to][0].micros-pages[from][0].micros >= length.Microseconds(); from++ {
			requests -= len(pages[from])
		}
		if requests > replay.Requests {
			best = pages[from : to+1]
			replay.Requests = requests
		}
	}
	start := best[0][0].micros
	for _, p := range best {
		v := Visit{At: between(start, p[0].micros), Node: int(p[0].node), Page: make(Page, len(p))}
		for i := range p {
			v.Page[i] = between(p[0].micros, p[i].micros)
		}
		replay.Span = max(replay.Span, v.At+v.Page[len(p)-1])
		replay.Visits = append(replay.Visits, LoggedVisit{v, int(p[0].class), int64(p[0].cost)})
	}
	replay.Start, replay.Span = time.UnixMicro(start).UTC(), min(replay.Span.Truncate(time.Second)+time.Second, length)
	return replay
}

func between(fromMicros, toMicros int64) time.Duration {
	return time.Duration(toMicros-fromMicros) * time.Microsecond
}

// loggedPage is a part of Log.requests.
type loggedPage []logged

// pages divides the requests into pages, in the order of their first requests.
func (l *Log) pages(seed uint64) (pages []loggedPage) {
	slices.SortFunc(l.requests, func(a, b logged) int {
		if a.client != b.client {
			return cmp.Compare(a.client, b.client)
		}
		return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.class, b.class), cmp.Compare(a.cost, b.cost), cmp.Compare(a.micros, b.micros))
	})
	for rest := l.requests; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].source == rest[0].source &&
			rest[n].micros-rest[n-1].micros < pagePause.Microseconds() && rest[n].micros-rest[0].micros < pageCut.Microseconds() {
			n++
		}
		page := loggedPage(rest[:n])
		page.spread(seed)
		pages, rest = append(pages, page), rest[n:]
	}
	slices.SortFunc(pages, func(a, b loggedPage) int { return cmp.Compare(a[0].micros, b[0].micros) })
	return pages
}

// spread gives times within their second to the requests that were logged with whole seconds. A
// browser sends them close together, so spreading them over the whole second would hide the burst.
func (p loggedPage) spread(seed uint64) {
	const second = int64(time.Second / time.Microsecond)
	for rest := p; len(rest) > 0; {
		n := int64(1)
		for n < int64(len(rest)) && rest[n].micros == rest[0].micros {
			n++
		}
		if rest[0].coarse {
			r, gap := sim.NewRand(seed+rest[0].client+uint64(rest[0].micros)), min(coarseGap.Microseconds(), second/n)
			offset := r.Int64N(second - (n-1)*gap)
			for i := range n {
				rest[i].micros, rest[i].coarse = rest[i].micros+offset+i*gap, false
			}
		}
		rest = rest[n:]
	}
	// A page may have exact times too.
	slices.SortFunc(p, func(a, b logged) int { return cmp.Compare(a.micros, b.micros) })
}
