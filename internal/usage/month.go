package usage

import (
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// SetCalendar sets the calendar that determines when a month begins.
func (s *Store) SetCalendar(c calendar.Calendar, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calendar, s.midnight = c, time.Time{}
	s.current = s.monthAtLocked(now)
}

// Advance switches to a new month if the current one has ended. It is cheap enough to call before
// every Add.
func (s *Store) Advance(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !now.Before(s.midnight) {
		_, s.midnight = s.calendar.Window(calendar.Day, now)
		s.current = s.monthAtLocked(now)
	}
}

// monthAtLocked returns the name of the billing month that contains now: the year and month of its
// first day. After a change of calendar, that month may precede a month that already has counts.
// The later month is then returned instead, because the earlier one may already have been invoiced.
func (s *Store) monthAtLocked(now time.Time) string {
	start, end := s.calendar.Window(calendar.Month, now)
	next := s.calendar.In(end).Format(monthLayout)
	begun := s.newestFile == next || s.months[next] != nil && len(s.months[next].totals.Classes) > 0
	if begun && s.calendar.Spec() != (calendar.Spec{}) {
		return next
	}
	return s.calendar.In(start).Format(monthLayout)
}
