package usage

import (
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// SetCalendar says when months begin from now on.
func (s *Store) SetCalendar(c calendar.Calendar, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calendar, s.midnight = c, time.Time{}
	s.current = s.monthAtLocked(now)
}

// Advance begins a new book if the month has ended. It is cheap enough to precede every Add.
func (s *Store) Advance(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !now.Before(s.midnight) {
		_, s.midnight = s.calendar.Window(calendar.Day, now)
		s.current = s.monthAtLocked(now)
	}
}

// monthAtLocked names a month by the date of its first day. A change of calendar can make that
// the month before one that has counts. Its bill may have been sent, so counting stays in the later.
func (s *Store) monthAtLocked(now time.Time) string {
	start, end := s.calendar.Window(calendar.Month, now)
	next := s.calendar.In(end).Format(monthLayout)
	begun := s.newestFile == next || s.months[next] != nil && len(s.months[next].totals.Classes) > 0
	if begun && s.calendar.Spec() != (calendar.Spec{}) {
		return next
	}
	return s.calendar.In(start).Format(monthLayout)
}
