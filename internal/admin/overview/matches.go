package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/model/api"
)

// MatchRowsMax is the number of positions in a page of matches, and so in what a node sends.
const MatchRowsMax = 50

// matchLength bounds the description of a row's conditions.
const matchLength = 200

// soleClass is the class of a budget that lists none.
const soleClass = "default"

// Position orders the key limits and the rules of all nodes. Each node can therefore send only its first
// rows after a position, and the first positions of their union still have the counts of all nodes.
type Position struct {
	Source Source `json:"source"`
	Name   string `json:"name"` // of the key limit or of the frontend
	Index  int    `json:"index,omitempty"`
}

// Source is where a row is configured. Nodes exchange these numbers.
type Source int

// The sources, in their order. The zero [Position] precedes all.
const (
	KeyLimits Source = iota + 1
	ListenerRules
	EnvoyRules
	RateLimitRules
)

func (s Source) names() (kind, words string) {
	switch s {
	case KeyLimits:
		return "key-limit", "key limit"
	case ListenerRules:
		return "listener", "listener"
	case EnvoyRules:
		return "envoy", "envoy frontend"
	case RateLimitRules:
		return "ratelimit", "ratelimit at"
	}
	return "other", "rule of" // a source that this node does not know
}

// Compare orders positions.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Source, o.Source), cmp.Compare(p.Name, o.Name), cmp.Compare(p.Index, o.Index))
}

func (p Position) String() string { return fmt.Sprintf("%d.%d.%s", p.Source, p.Index, p.Name) }

// ParsePosition is the inverse of [Position.String]. It returns the zero position for "".
func ParsePosition(text string) (p Position, ok bool) {
	parts := strings.SplitN(text, ".", 3)
	if len(parts) < 3 || len(text) > nameLength {
		return p, text == ""
	}
	source, errSource := strconv.ParseUint(parts[0], 10, 8)
	index, errIndex := strconv.ParseUint(parts[1], 10, 30)
	return Position{Source(source), parts[2], int(index)}, errSource == nil && errIndex == nil
}

// MatchReport is one node's part of a page of matches. Nodes exchange its JSON.
type MatchReport struct {
	Rows []MatchRow `json:"rows,omitempty"`
	More int        `json:"more,omitempty"` // the number of its rows after these
	// Delegating names the frontends at which proxies with quotas decide requests without asking.
	Delegating []Position `json:"delegating,omitempty"`
}

// MatchRow is the count of one key limit or rule at one node.
type MatchRow struct {
	Position
	Place    string `json:"place,omitempty"`
	Match    string `json:"match"`
	Requests int64  `json:"requests,omitempty"`
	// Class does not distinguish rows.
	Class string `json:"class,omitempty"`
}

// NewMatchRow returns a row of a bounded size.
func NewMatchRow(at Position, rule observe.Rule, requests int64) MatchRow {
	r := MatchRow{Position: at, Place: rule.Place, Match: shorten(rule.Match, matchLength), Requests: requests}
	if rule.Class != soleClass {
		r.Class = rule.Class
	}
	return r
}

// MatchesOf adds up the reports of one page. missing has the nodes that gave none.
func MatchesOf(reports []MatchReport, missing []string) api.Matches {
	m := api.Matches{Seconds: int(observe.Span.Seconds()), Nodes: len(reports), Missing: someOf(missing, namesMax), Rows: []api.MatchRow{}}
	m.Title = fmt.Sprintf("Requests that matched in the last %.0f minutes, at %s", observe.Span.Minutes(), nodesWords(m.Nodes, len(missing)))
	var delegating []Position
	for _, r := range reports {
		delegating = append(delegating, r.Delegating...)
	}
	slices.SortFunc(delegating, Position.Compare)
	delegating = slices.Compact(delegating)
	page, rest := firstPage(sumRows(reports))
	for _, r := range page {
		kind, words := r.Source.names()
		m.Rows = append(m.Rows, api.MatchRow{
			Kind: kind, Name: r.Name, Place: r.Place, Label: strings.TrimSpace(words + " " + printable(r.Name) + " " + r.Place), Match: printable(r.Match),
			Class: printable(r.Class), Requests: r.Requests, Partial: slices.Contains(delegating, Position{Source: r.Source, Name: r.Name}),
		})
	}
	if len(page) > 0 {
		last := page[len(page)-1].Position
		if m.More = max(rest, mostAfter(reports, last)); m.More > 0 {
			m.Next = last.String()
		}
	}
	m.Notes = matchNotes(delegating, missing)
	return m
}

// sumRows returns the rows of all reports in order, with the equal ones added up.
func sumRows(reports []MatchReport) (rows []MatchRow) {
	sums := map[MatchRow]MatchRow{}
	for _, report := range reports {
		for _, r := range report.Rows {
			id := MatchRow{Position: r.Position, Place: r.Place, Match: r.Match}
			r.Requests, r.Class = sums[id].Requests+r.Requests, cmp.Or(sums[id].Class, r.Class)
			sums[id] = r
		}
	}
	rows = slices.Collect(maps.Values(sums))
	slices.SortFunc(rows, func(a, b MatchRow) int {
		return cmp.Or(a.Compare(b.Position), cmp.Compare(a.Place, b.Place), cmp.Compare(a.Match, b.Match))
	})
	return rows
}

// firstPage never separates the rows of one position, because the next page begins after that position.
func firstPage(rows []MatchRow) (page []MatchRow, rest int) {
	end := min(len(rows), MatchRowsMax)
	for end < len(rows) && rows[end].Position == rows[end-1].Position {
		end++
	}
	return rows[:end], len(rows) - end
}

// mostAfter returns the largest number of rows that one node has after a position.
func mostAfter(reports []MatchReport, last Position) (most int) {
	for _, report := range reports {
		rows := report.More
		for _, r := range report.Rows {
			if r.Compare(last) > 0 {
				rows++
			}
		}
		most = max(most, rows)
	}
	return most
}

func matchNotes(delegating []Position, missing []string) (notes []string) {
	var names []string
	for _, p := range delegating {
		_, words := p.Source.names()
		names = append(names, words+" "+printable(p.Name))
	}
	if len(names) > 0 {
		notes = append(notes, "Proxies with quotas decide most requests of "+listWords(names)+" without asking. Only the budgets count those, and the rules do not.")
	}
	if slices.ContainsFunc(delegating, func(p Position) bool { return p.Source == ListenerRules }) {
		notes = append(notes, repeatsWords)
	}
	if len(missing) > 0 {
		notes = append(notes, "The figures lack "+listWords(missing)+": no answer.")
	}
	return notes
}
