package calendar

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestWindowsFollowTheZoneAndTheFirstDay(t *testing.T) {
	for name, c := range map[string]struct {
		spec           Spec
		per            Period
		at, start, end string
	}{
		"UTC":                      {Spec{}, Month, "2026-12-31T23:59:59Z", "2026-12-01T00:00:00Z", "2027-01-01T00:00:00Z"},
		"a quarter of an hour":     {Spec{Zone: "Asia/Kathmandu"}, Day, "2026-06-01T18:15:00Z", "2026-06-02T00:00:00+05:45", "2026-06-03T00:00:00+05:45"},
		"23 hours":                 {Spec{Zone: "Europe/Berlin"}, Day, "2024-03-31T12:00:00Z", "2024-03-31T00:00:00+01:00", "2024-04-01T00:00:00+02:00"},
		"25 hours":                 {Spec{Zone: "Europe/Berlin"}, Day, "2024-10-27T12:00:00Z", "2024-10-27T00:00:00+02:00", "2024-10-28T00:00:00+01:00"},
		"no midnight":              {Spec{Zone: "America/Santiago"}, Day, "2024-09-08T03:59:59Z", "2024-09-07T00:00:00-04:00", "2024-09-08T01:00:00-03:00"},
		"two midnights":            {Spec{Zone: "America/Havana"}, Day, "2024-11-03T05:30:00Z", "2024-11-03T00:00:00-04:00", "2024-11-04T00:00:00-05:00"},
		"a date that was left out": {Spec{Zone: "Pacific/Apia"}, Day, "2011-12-29T12:00:00-10:00", "2011-12-29T00:00:00-10:00", "2011-12-31T00:00:00+14:00"},
		"before the first day":     {Spec{"America/New_York", 15}, Month, "2025-01-15T04:59:59Z", "2024-12-15T00:00:00-05:00", "2025-01-15T00:00:00-05:00"},
		"a short month":            {Spec{FirstDay: 31}, Month, "2027-03-01T00:00:00Z", "2027-02-28T00:00:00Z", "2027-03-31T00:00:00Z"},
		"a leap year":              {Spec{FirstDay: 30}, Month, "2028-02-28T12:00:00Z", "2028-01-30T00:00:00Z", "2028-02-29T00:00:00Z"},
	} {
		cal, err := c.spec.Load()
		if err != nil {
			t.Fatal(err)
		}
		parse := func(s string) time.Time { at, _ := time.Parse(time.RFC3339, s); return at }
		if start, end := cal.Window(c.per, parse(c.at)); !start.Equal(parse(c.start)) || !end.Equal(parse(c.end)) {
			t.Errorf("%s: got %v to %v, want %s to %s", name, cal.In(start), cal.In(end), c.start, c.end)
		}
	}
}

func TestEveryInstantIsInExactlyOneWindow(t *testing.T) {
	zones := []string{"", "America/Havana", "America/St_Johns", "Australia/Lord_Howe", "Africa/Cairo", "Pacific/Kiritimati", "Pacific/Apia", "Etc/GMT+12"}
	rapid.Check(t, func(t *rapid.T) {
		cal, err := Spec{rapid.SampledFrom(zones).Draw(t, "zone"), rapid.IntRange(0, LastDay).Draw(t, "day")}.Load()
		if err != nil {
			t.Fatal(err)
		}
		per := rapid.SampledFrom([]Period{Day, Month}).Draw(t, "period")
		at := time.Unix(rapid.Int64Range(1e9, 3e9).Draw(t, "time"), 0)
		for range 40 {
			start, end := cal.Window(per, at)
			next, _ := cal.Window(per, end)
			same, _ := cal.Window(per, end.Add(-1))
			if at.Before(start) || !at.Before(end) || !next.Equal(end) || !same.Equal(start) {
				t.Fatalf("%v is in %v to %v, whose last instant is in %v, and then comes %v", at, start, end, same, next)
			}
			at = end
		}
	})
}

func TestOnlyCalendarsThatEveryMachineReadsAlikeLoad(t *testing.T) {
	for _, s := range []Spec{{Zone: "Local"}, {Zone: "localtime"}, {Zone: "right/UTC"}, {Zone: "Europe"}, {Zone: "+02:00"}, {FirstDay: 32}, {FirstDay: -1}} {
		if _, err := s.Load(); err == nil {
			t.Errorf("%+v loads", s)
		}
	}
}
