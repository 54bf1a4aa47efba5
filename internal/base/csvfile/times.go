package csvfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const dateFix = "write dates with the year first, such as 2026-11-30 12:00:00"

// Times collects the timestamps of a CSV column and sorts them. Only their chronological order is
// exposed. So it need not decide whether 03/11/2026 is in March or in November, unless that changes
// the order.
type Times struct {
	numbers *Numbers
	column  int
	ids     map[string]int
	all     []writtenTime
	form    form
	valid   [orders]bool // which orders of day, month and year fit all timestamps so far
}

type writtenTime struct {
	text string
	line int
	at   [orders]Number
}

// NewTimes collects the times in a column. numbers reads those that are numbers.
func NewTimes(numbers *Numbers, column int) *Times {
	return &Times{numbers: numbers, column: column, ids: map[string]int{}, valid: [orders]bool{true, true, true}}
}

// Add reads the time of a row and returns its id. Ids count from 0, and the same
// text has the same id.
func (t *Times) Add(row Row) (id int, err error) {
	text := row.Cells[t.column]
	if id, ok := t.ids[text]; ok {
		return id, nil
	}
	n, err := t.numbers.Read(row, t.column)
	m, f := unambiguous(n), plainNumber
	if errors.Is(err, ErrNoNumber) {
		m, f = parseDate(text)
	} else if err != nil {
		return 0, err
	}
	if what, fix := t.admit(m, f); what != "" {
		return 0, row.Fault(t.column, "time "+Quote(text)+" "+what, fix)
	}
	text = strings.Clone(text)
	t.ids[text] = len(t.all)
	t.all = append(t.all, writtenTime{text, row.Line, m.at})
	return len(t.all) - 1, nil
}

// admit rules out the orders of day, month and year under which timestamp m is invalid. It returns
// an error text and a fix if m is inconsistent with the earlier timestamps.
func (t *Times) admit(m parsedTime, f form) (what, fix string) {
	t.form = cmp.Or(t.form, f)
	for order := range t.valid {
		t.valid[order] = t.valid[order] && m.valid[order]
	}
	switch {
	case f == "":
		return "is not a number or a date", "write seconds, such as 12.5, or a time such as 2026-11-30 12:00:00"
	case f != t.form:
		return fmt.Sprintf("is %s, but the first time is %s", f, t.form), "write all times in the same form"
	case t.valid == [orders]bool{}:
		return "has day and month in another order than the dates above it", dateFix
	case f == timeOfDay && len(t.all) > 0 && compare(m.at[0], t.all[len(t.all)-1].at[0]) < 0:
		return "may be earlier than the time above it, or on the next day", "add the date, or sort the rows by time"
	}
	return "", ""
}

func compare(a, b Number) int {
	return cmp.Or(cmp.Compare(a.Whole, b.Whole), cmp.Compare(a.Nanos, b.Nanos))
}

// Ranks returns the position of each id in order of time, from 0. Two spellings of
// one time have the same position.
func (t *Times) Ranks() (ranks []int, err error) {
	for order, valid := range t.valid {
		if !valid {
			continue
		}
		other := t.ranks(order)
		for id := range ranks {
			if ranks[id] != other[id] {
				what := fmt.Sprintf("it is unclear which part of %s is the day, and the order of the rows depends on it", Quote(t.all[id].text))
				return nil, &Error{t.all[id].line, t.column + 1, what, dateFix}
			}
		}
		ranks = other
	}
	return ranks, nil
}

func (t *Times) ranks(order int) []int {
	ids, ranks := make([]int, len(t.all)), make([]int, len(t.all))
	for id := range ids {
		ids[id] = id
	}
	byTime := func(a, b int) int { return compare(t.all[a].at[order], t.all[b].at[order]) }
	slices.SortFunc(ids, byTime)
	for i := 1; i < len(ids); i++ {
		ranks[ids[i]] = ranks[ids[i-1]] + byTime(ids[i], ids[i-1])
	}
	return ranks
}
