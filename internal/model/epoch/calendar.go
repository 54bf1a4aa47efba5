package epoch

import (
	"fmt"
	"strconv"

	"github.com/subak-io/subak/internal/base/calendar"
)

func validateCalendar(s calendar.Spec) error {
	if _, err := s.Load(); err != nil {
		return fmt.Errorf("epoch: %w", err)
	}
	return nil
}

func diffCalendar(old, fresh calendar.Spec) []Difference {
	oldZone, oldDay := old.WithDefaults()
	zone, day := fresh.WithDefaults()
	c := comparison{subject: "cluster"}
	c.note("time_zone", oldZone, zone)
	c.note("first_day", strconv.Itoa(oldDay), strconv.Itoa(day))
	return c.out
}
