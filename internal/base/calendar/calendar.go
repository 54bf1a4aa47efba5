// Package calendar divides time into the days and months of a time zone.
//
// A day begins at the first instant that has its date, so it may last 23 or 25 hours. A month
// begins with its first day, which may be any day; a month that is too short for that day
// begins on its last. Windows of one period follow each other without a gap.
//
// Only [Spec.Load] may read a file, and a [Calendar] is safe for concurrent use.
package calendar

import (
	"cmp"
	"fmt"
	"sort"
	"time"
	_ "time/tzdata" // for images and machines without zone data
)

// Period is a kind of window.
type Period string

// The periods.
const (
	Day   Period = "day"
	Month Period = "month"
)

// Spec describes a calendar. The zero value is UTC, with months that begin on the first.
type Spec struct {
	Zone     string `json:"zone,omitempty"`      // a name of the IANA database, such as Europe/Berlin
	FirstDay int    `json:"first_day,omitempty"` // of a month, up to LastDay
}

// LastDay is the highest first day.
const LastDay = 31

// SpecOf returns the one spelling of a calendar, in which defaults are left out.
func SpecOf(zone string, firstDay int) Spec {
	if zone == "UTC" || zone == "Etc/UTC" {
		zone = ""
	}
	if firstDay == 1 {
		firstDay = 0
	}
	return Spec{zone, firstDay}
}

// WithDefaults returns the zone and the first day as a person would write them.
func (s Spec) WithDefaults() (zone string, firstDay int) {
	return cmp.Or(s.Zone, "UTC"), max(s.FirstDay, 1)
}

// Load finds the rules of the zone: those of the machine, or else those in this program.
func (s Spec) Load() (Calendar, error) {
	if s.FirstDay < 0 || s.FirstDay > LastDay {
		return Calendar{}, fmt.Errorf("no month has a day %d", s.FirstDay)
	}
	if s.Zone == "" {
		return Calendar{spec: s}, nil
	}
	// Local, localtime, posix/... and right/... mean something else on the next machine.
	zone, err := time.LoadLocation(s.Zone)
	if err != nil || s.Zone == "Local" || s.Zone[0] < 'A' || s.Zone[0] > 'Z' {
		return Calendar{}, fmt.Errorf("there is no time zone %q", s.Zone)
	}
	return Calendar{s, zone}, nil
}

// Calendar is a loaded [Spec], and has the same zero value.
type Calendar struct {
	spec Spec
	zone *time.Location // nil for UTC
}

// Spec returns what the calendar was loaded from. Use it to compare calendars.
func (c Calendar) Spec() Spec { return c.spec }

// In returns t as the clocks of the zone show it.
func (c Calendar) In(t time.Time) time.Time { return t.In(cmp.Or(c.zone, time.UTC)) }

// Window returns the day or month that holds t, so that start <= t < end. Both are in UTC. The
// next window is the one that holds end. A call takes microseconds, so keep the result.
func (c Calendar) Window(p Period, t time.Time) (start, end time.Time) {
	year, month, day := c.In(t).Date()
	nth := func(n int) time.Time {
		if p == Day {
			return c.midnight(year, month, day+n)
		}
		last := time.Date(year, month+time.Month(n)+1, 0, 0, 0, 0, 0, time.UTC).Day()
		return c.midnight(year, month+time.Month(n), min(max(c.spec.FirstDay, 1), last))
	}
	switch start, end = nth(0), nth(1); {
	case t.Before(start):
		return nth(-1), start
	case !t.Before(end): // the clocks were set back over midnight
		return end, nth(2)
	}
	return start, end
}

// maxZoneOffset is more than any zone is from UTC, in seconds.
const maxZoneOffset = 16 * 60 * 60

// midnight returns the instant at which a date begins. time.Date does not say which instant it
// returns where daylight saving skips midnight or repeats it.
func (c Calendar) midnight(year int, month time.Month, day int) time.Time {
	date := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if c.zone == nil {
		return date
	}
	from := date.Unix() - maxZoneOffset
	later := sort.Search(2*maxZoneOffset, func(i int) bool {
		_, ahead := time.Unix(from+int64(i), 0).In(c.zone).Zone()
		return from+int64(i+ahead) >= date.Unix()
	})
	return time.Unix(from+int64(later), 0).UTC()
}
