// Package calendar divides time into the days and months of a time zone.
//
// A day begins at the first moment that has its date, so it may last 23 or 25 hours. A month begins
// on a configurable day, or on its last day if it is too short. Consecutive windows have no gaps.
//
// Only [Spec.Load] may read a file. A [Calendar] is safe for concurrent use.
package calendar

import (
	"cmp"
	"fmt"
	"sort"
	"time"
	_ "time/tzdata" // for images and machines without zone data
)

// Period is the length of a calendar window: a day or a month.
type Period string

// The periods.
const (
	Day   Period = "day"
	Month Period = "month"
)

// Spec describes a calendar. The zero value is UTC, with months that begin on the first.
type Spec struct {
	Zone     string `json:"zone,omitempty"`      // a name of the IANA database, such as Europe/Berlin
	FirstDay int    `json:"first_day,omitempty"` // the day on which a month begins, up to LastDay
}

// LastDay is the maximum of [Spec].FirstDay.
const LastDay = 31

// SpecOf returns the canonical Spec, in which default values are zero.
func SpecOf(zone string, firstDay int) Spec {
	if zone == "UTC" || zone == "Etc/UTC" {
		zone = ""
	}
	if firstDay == 1 {
		firstDay = 0
	}
	return Spec{zone, firstDay}
}

// WithDefaults returns the zone and first day, with defaults filled in.
func (s Spec) WithDefaults() (zone string, firstDay int) {
	return cmp.Or(s.Zone, "UTC"), max(s.FirstDay, 1)
}

// Load loads the time zone, from the machine's zone database or else the embedded one.
func (s Spec) Load() (Calendar, error) {
	if s.FirstDay < 0 || s.FirstDay > LastDay {
		return Calendar{}, fmt.Errorf("no month has a day %d", s.FirstDay)
	}
	if s.Zone == "" {
		return Calendar{spec: s}, nil
	}
	// Reject Local, localtime, posix/... and right/..., whose meaning differs between machines.
	zone, err := time.LoadLocation(s.Zone)
	if err != nil || s.Zone == "Local" || s.Zone[0] < 'A' || s.Zone[0] > 'Z' {
		return Calendar{}, fmt.Errorf("there is no time zone %q", s.Zone)
	}
	return Calendar{s, zone}, nil
}

// Calendar is a [Spec] with its time zone loaded. The zero value is UTC, with months that begin on
// the first.
type Calendar struct {
	spec Spec
	zone *time.Location // nil for UTC
}

// Spec returns the Spec that the calendar was loaded from. Use it to compare calendars.
func (c Calendar) Spec() Spec { return c.spec }

// In returns t in the calendar's time zone.
func (c Calendar) In(t time.Time) time.Time { return t.In(cmp.Or(c.zone, time.UTC)) }

// Window returns the day or month that contains t, so that start <= t < end. Both are in UTC. The
// next window starts at end. A call takes microseconds, so cache the result.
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
	case !t.Before(end): // the clocks were set back across midnight
		return end, nth(2)
	}
	return start, end
}

// maxZoneOffset exceeds every time zone's offset from UTC, in seconds.
const maxZoneOffset = 16 * 60 * 60

// midnight returns the time at which a date begins. It searches, because time.Date's result is
// unspecified when daylight saving skips or repeats midnight.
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
