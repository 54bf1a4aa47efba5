package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Counting has the settings that select a key's count for a day or a month, apart from the limit's name, its
// unit and the key itself. The usage under all countings of a limit adds up.
type Counting struct {
	Strict       bool `json:"strict,omitempty"`
	CountsStatus bool `json:"counts_status,omitempty"`
}

// Counting returns how the limit counts now.
func (l *Limit) Counting() Counting { return Counting{l.Strict, len(l.CountStatus) > 0} }

// FormerCounting is a Counting that a limit has had before a change.
type FormerCounting struct {
	Limit string `json:"limit"`
	Counting
	// Until is a time, in Unix seconds. No day or month that begins later has counts of this kind.
	Until int64 `json:"until"`
}

// FormerCountings returns the former countings of the limits in next, which replace those in present at the
// given time. known has those of present. The result can include a limit's counting in next, which a canary does
// not use yet.
func FormerCountings(known []FormerCounting, present, next []Limit, now time.Time) []FormerCounting {
	// Whole days make one change the same epoch at all nodes. The second day is for nodes that adopt it late,
	// and for debts that are carried into the next day.
	const day = 24 * time.Hour
	until := now.Truncate(day).Add(2 * day).Unix()
	var former []FormerCounting
	for _, f := range known {
		if named(next, f.Limit) != nil {
			former = append(former, f)
		}
	}
	for i := range present {
		old := &present[i]
		if l := named(next, old.Name); l != nil && l.Counting() != old.Counting() {
			former = append(former, FormerCounting{old.Name, old.Counting(), until})
		}
	}
	return MergeCountings(former, nil)
}

// MergeCountings returns the union of two lists in a fixed order, with the later Until of each counting.
func MergeCountings(a, b []FormerCounting) []FormerCounting {
	all := slices.SortedFunc(slices.Values(slices.Concat(a, b)), func(x, y FormerCounting) int {
		return cmp.Or(cmp.Compare(x.Limit, y.Limit), cmp.Compare(x.rank(), y.rank()), cmp.Compare(y.Until, x.Until))
	})
	return slices.CompactFunc(all, func(x, y FormerCounting) bool { return x.Limit == y.Limit && x.Counting == y.Counting })
}

func (c Counting) rank() (rank int) {
	if c.Strict {
		rank += 2
	}
	if c.CountsStatus {
		rank++
	}
	return rank
}

func named(limits []Limit, name string) *Limit {
	if i := slices.IndexFunc(limits, func(l Limit) bool { return l.Name == name }); i >= 0 {
		return &limits[i]
	}
	return nil
}

// RestartError rejects an edit under which every key would get the amount of its day or month again.
type RestartError struct {
	Limit, Setting string
	From, To       string
	Period         calendar.Period
}

// Error names the limit and the edit.
func (e *RestartError) Error() string {
	return fmt.Sprintf("key limit %s cannot keep this %s's counts if its %s changes from %s to %s", e.Limit, e.Period, e.Setting, e.From, e.To)
}

// Fix says how to make the edit.
func (e *RestartError) Fix() string {
	return fmt.Sprintf("give the limit a new name, such as %s-2, under which all keys start at 0", e.Limit)
}

// CheckEdits returns a [RestartError] if a limit in next cannot use the counts of the day or the month that it
// has in present.
func CheckEdits(present, next []Limit) error {
	for i := range next {
		l, old := &next[i], named(present, next[i].Name)
		if old == nil {
			continue
		}
		switch period := sharedCalendar(old, l); {
		case period == "":
		case old.Unit != l.Unit:
			return &RestartError{l.Name, "unit", cmp.Or(old.Unit, "requests"), cmp.Or(l.Unit, "requests"), period}
		case !slices.Equal(old.keyKinds(), l.keyKinds()):
			return &RestartError{l.Name, "key", old.DescribeKey(), l.DescribeKey(), period}
		}
	}
	return nil
}

// sharedCalendar returns the longest calendar period for which both limits have an amount, or "".
func sharedCalendar(a, b *Limit) calendar.Period {
	for _, p := range []calendar.Period{calendar.Month, calendar.Day} {
		if a.hasAmountPer(p) && b.hasAmountPer(p) {
			return p
		}
	}
	return ""
}

func (l *Limit) hasAmountPer(p calendar.Period) bool {
	all := slices.Concat([]Allowed{l.Default}, slices.Collect(maps.Values(l.Plans)), slices.Collect(maps.Values(l.Keys)))
	return slices.ContainsFunc(all, func(allowed Allowed) bool {
		return slices.ContainsFunc(allowed.Amounts, func(a Amount) bool { return a.Calendar == p })
	})
}

// keyKinds describes what each part of a key is. A count depends only on the key's text, so a credential keeps its
// counts when it moves to another header, a parameter or a cookie.
func (l *Limit) keyKinds() (kinds []string) {
	for _, s := range l.Sources() {
		switch {
		case s.From == Client:
			kinds = append(kinds, fmt.Sprint(Client, cmp.Or(l.IPv4Prefix, MaxIPv4Prefix), l.ClientBits()))
		case s.IsHost():
			kinds = append(kinds, string(Host))
		case s.From == Path, s.From == Clearance:
			kinds = append(kinds, string(s.From))
		default:
			kinds = append(kinds, "text")
		}
	}
	return kinds
}
