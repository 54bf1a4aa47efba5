package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Calendar returns the settings that define when the cluster's days and months begin.
func (c *Cluster) Calendar() calendar.Spec { return calendar.SpecOf(c.TimeZone, c.FirstDay) }

func (k *checker) calendar() {
	c := &k.c.Cluster
	between(k.Report, "cluster.first_day", c.FirstDay, 1, calendar.LastDay, "write the day on which a month begins, such as 15, or 31 for its last day")
	if _, err := (calendar.Spec{Zone: c.TimeZone}).Load(); err != nil {
		k.Fault("cluster.time_zone", err.Error(), "write a region and a city with their capitals, such as Europe/Berlin or America/New_York, or UTC")
	}
}

// warnCalendar warns about time zones with misleading names.
func (k *checker) warnCalendar() {
	switch zone := k.c.Cluster.TimeZone; {
	case strings.HasPrefix(zone, "Etc/GMT+"), strings.HasPrefix(zone, "Etc/GMT-"):
		k.Warn("cluster.time_zone", fmt.Sprintf("the sign of %s is reversed: Etc/GMT+5 is five hours behind UTC; write a city, such as Europe/Berlin", zone))
	case slices.Contains([]string{"EST", "MST"}, zone):
		k.Warn("cluster.time_zone", zone+" has no daylight saving; write a city, such as America/New_York")
	}
}

// calendarOver returns the calendar after applying a file from [ParseChange] to the present
// calendar. In a complete configuration an omitted field means its default, as in a reload. A
// partial file changes only the fields that it sets.
func (c *Config) calendarOver(present calendar.Spec) calendar.Spec {
	s := c.Cluster.Calendar()
	if c.keepsZone {
		s.Zone = present.Zone
	}
	if c.keepsFirstDay {
		s.FirstDay = present.FirstDay
	}
	return s
}
