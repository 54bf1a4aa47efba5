package policy

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

func limitPer(period calendar.Period, edit func(*Limit)) []Limit {
	l := Limit{Name: "l", Per: []Source{{From: Client}, {From: Header, Name: "K"}}, Default: Allowed{Amounts: []Amount{{Units: 1, Period: time.Second}}}}
	if period != "" {
		l.Plans = map[string]Allowed{"pro": {Amounts: []Amount{{Units: 9, Calendar: period}}}}
	}
	edit(&l)
	return []Limit{l}
}

func unedited(*Limit) {}

func TestOnlyAnEditThatRestartsADayOrAMonthIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(*Limit)
		refused bool
	}{
		"the unit":           {func(l *Limit) { l.Unit = "tokens" }, true},
		"a part less":        {func(l *Limit) { l.Per = l.Per[:1] }, true},
		"the order of parts": {func(l *Limit) { slices.Reverse(l.Per) }, true},
		"the path":           {func(l *Limit) { l.Per[1] = Source{From: Path} }, true},
		"the host":           {func(l *Limit) { l.Per[1].Name = "Host" }, true},
		"an IPv4 prefix":     {func(l *Limit) { l.IPv4Prefix = 24 }, true},
		"an IPv6 prefix":     {func(l *Limit) { l.IPv6Prefix = 48 }, true},
		"the default prefix": {func(l *Limit) { l.IPv6Prefix = 64 }, false},
		"a cookie":           {func(l *Limit) { l.Per[1].From = Cookie }, false},
		"strict":             {func(l *Limit) { l.Strict = true }, false},
		"with a new name":    {func(l *Limit) { l.Name, l.Unit = "l-2", "tokens" }, false},
	} {
		for _, period := range []calendar.Period{"", calendar.Day, calendar.Month} {
			if err := CheckEdits(limitPer(period, unedited), limitPer(period, c.edit)); (err != nil) != (c.refused && period != "") {
				t.Errorf("%s, per %q: got %v", name, period, err)
			}
		}
	}
}

func TestAFormerCountingLastsUntilItsLimitIsRemoved(t *testing.T) {
	plain, strict := limitPer(calendar.Day, unedited), limitPer(calendar.Day, func(l *Limit) { l.Strict = true })
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	var known []FormerCounting
	for i, step := range []struct {
		present, next []Limit
		want          []FormerCounting
	}{
		{plain, plain, nil},
		{plain, strict, []FormerCounting{{"l", Counting{}, day(4).Unix()}}},
		{strict, strict, []FormerCounting{{"l", Counting{}, day(4).Unix()}}},
		{strict, plain, []FormerCounting{{"l", Counting{}, day(4).Unix()}, {"l", Counting{Strict: true}, day(6).Unix()}}},
		{plain, strict, []FormerCounting{{"l", Counting{}, day(7).Unix()}, {"l", Counting{Strict: true}, day(6).Unix()}}},
		{strict, nil, nil},
	} {
		if known = FormerCountings(known, step.present, step.next, day(1+i).Add(time.Hour)); !slices.Equal(known, step.want) {
			t.Errorf("step %d: got %v, want %v", i, known, step.want)
		}
	}
}

func TestACanaryPaysADayOnlyOnceWhileTheCountingChanges(t *testing.T) {
	limits, outgoing := WhilePending(limitPer(calendar.Day, unedited), limitPer(calendar.Day, func(l *Limit) { l.Strict = true }))
	if limits[0].Strict || outgoing != nil {
		t.Errorf("got %+v and %+v, want only the old version", limits, outgoing)
	}
}
