package api

import (
	"cmp"
	"context"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// A full status has figures for each node in each budget, which is megabytes in a large cluster. A
// page has the node, its members, a summary of all budgets, and details for only a few budgets.

// PageQuery selects a page of the status.
type PageQuery struct {
	// Budget names the one budget that includes per-node figures and loans. It is appended if the
	// page does not list it.
	Budget string
	// Match filters budgets by a substring of their name.
	Match string
	// Urgent sorts budgets with problems first, and then by refusals and utilization. The default
	// order is by name.
	Urgent bool
	// The page lists at most Limit budgets, from Offset on.
	Offset, Limit int
}

// Summary describes all budgets when a status lists only one page of them.
type Summary struct {
	Budgets  int `json:"budgets"`
	Matching int `json:"matching"`
	Offset   int `json:"offset"`
	// Listed is how many entries of the status's budget list belong to the page; one requested
	// budget may follow them. If the page omits any budgets, its entries have no classes, and only
	// the first entry with idle capacity includes the affected nodes and the fix.
	Listed   int  `json:"listed"`
	Over     Some `json:"over"` // budgets whose enforced shares exceed the limit
	Refusing Some `json:"refusing"`
	Idle     Some `json:"idle"`
	Shadow   Some `json:"shadow"`
	Lowered  Some `json:"lowered"` // budgets whose limit is lowered because their origin is overloaded
}

// Some is a number of budgets, with the names of the first few.
type Some struct {
	Count int      `json:"count"`
	Names []string `json:"names,omitempty"`
}

func (s *Some) add(name string, counts bool) {
	const named = 8
	if !counts {
		return
	}
	s.Count++
	if len(s.Names) < named {
		s.Names = append(s.Names, name)
	}
}

// String lists the names, and says how many more there are.
func (s Some) String() string {
	words := strings.Join(s.Names, ", ")
	if more := s.Count - len(s.Names); more > 0 {
		words += " and " + strconv.Itoa(more) + " more"
	}
	return words
}

// Exceeded reports whether the live nodes' shares add up to more than the limit, allowing 0.1% for
// rounding. That indicates a bug unless a configuration change is in progress.
func (b *Budget) Exceeded() bool { return b.SumShare > b.Limit*1.001 }

// refusing reports whether the budget is overloaded. It ignores refusals below 1% of traffic, which
// come from bursts and rounding.
func (b *Budget) refusing() bool {
	const slight = 0.01
	switch {
	case b.Shadow:
		return false
	case b.RefusesMore: // SumRefused is only a lower bound
		return true
	}
	return PerPeriod(b.SumRefused, b.ShownUnit()) >= slight && b.SumRefused > slight*(b.SumAdmitted+b.SumRefused)
}

// Summarize describes the budgets that the status lists.
func (s *Status) Summarize() *Summary {
	n := len(s.Budgets)
	sum := &Summary{Budgets: n, Matching: n, Listed: n}
	for i := range s.Budgets {
		b := &s.Budgets[i]
		sum.Over.add(b.ShownName(), b.Exceeded())
		sum.Refusing.add(b.ShownName(), b.refusing())
		sum.Idle.add(b.ShownName(), len(b.Idle) > 0)
		sum.Shadow.add(b.ShownName(), b.Shadow)
		sum.Lowered.add(b.ShownName(), b.Lowered())
	}
	return sum
}

// Page returns a page of a status that lists all budgets. It does not change s.
func (s *Status) Page(q PageQuery) Status {
	var found []*Budget
	for i := range s.Budgets {
		if b := &s.Budgets[i]; strings.Contains(b.Name, q.Match) || strings.Contains(b.Title, q.Match) {
			found = append(found, b)
		}
	}
	if q.Urgent && len(found) > q.Limit {
		slices.SortStableFunc(found, func(a, b *Budget) int {
			return cmp.Or(cmp.Compare(b.trouble(), a.trouble()), cmp.Compare(b.excess(), a.excess()), cmp.Compare(b.fullness(), a.fullness()))
		})
	}
	page, sum := *s, s.Summarize()
	sum.Matching, sum.Offset = len(found), min(q.Offset, len(found))
	sum.Listed = min(q.Limit, len(found)-sum.Offset)
	page.Summary, page.Budgets = sum, make([]Budget, 0, sum.Listed+1)
	advised, chosen := false, s.Budget(q.Budget)
	for _, b := range found[sum.Offset:][:sum.Listed] {
		entry := *b
		if b != chosen {
			entry.Cells, entry.Loans = nil, nil
			if sum.Listed < sum.Budgets {
				entry.shorten(advised)
			}
		}
		page.Budgets = append(page.Budgets, entry)
		advised = advised || len(b.Idle) > 0
	}
	if chosen != nil && page.Budget(chosen.Name) == nil {
		page.Budgets = append(page.Budgets, *chosen)
	}
	return page
}

// shorten removes the fields whose size grows with the number of classes or nodes.
func (b *Budget) shorten(advised bool) {
	b.Classes = nil
	if b.Takeover != nil {
		t := *b.Takeover
		b.Takeover = &t
		t.Portions = nil
		t.Words = Abbreviate(t.Words, 3)
	}
	if advised {
		b.Idle = slices.Clone(b.Idle)
		for i := range b.Idle {
			b.Idle[i].Nodes, b.Idle[i].Fix = nil, ""
		}
	}
}

func (b *Budget) trouble() int {
	switch {
	case b.Exceeded():
		return 4
	case b.Lowered():
		return 3
	case b.refusing():
		return 2
	case len(b.Idle) > 0:
		return 1
	}
	return 0
}

// excess grows with the refused rate relative to the limit. It is a logarithm, so that small
// fluctuations do not change the sort order.
func (b *Budget) excess() int { return int(math.Log2(1 + b.SumRefused/cmp.Or(b.Limit, 1))) }

// fullness returns the admitted rate as a percentage of the limit. It is truncated to an integer,
// so that small fluctuations do not change the sort order.
func (b *Budget) fullness() int { return int(100 * b.SumAdmitted / cmp.Or(b.Limit, 1)) }

// Page returns a page of the node's status.
func (c *Client) Page(ctx context.Context, q PageQuery) (Status, error) {
	query := url.Values{"limit": {strconv.Itoa(q.Limit)}}
	for key, value := range map[string]string{"budget": q.Budget, "match": q.Match} {
		if value != "" {
			query.Set(key, value)
		}
	}
	if q.Offset > 0 {
		query.Set("offset", strconv.Itoa(q.Offset))
	}
	if q.Urgent {
		query.Set("order", "urgent")
	}
	return get[Status](ctx, c, "/v1/status", query)
}
