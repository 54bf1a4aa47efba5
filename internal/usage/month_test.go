package usage

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

func TestMonthsFollowTheCalendarAndNeverGoBack(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Node: "a", MaxTenants: 10, Notify: func(n Notice) { t.Error(n.Text) }}
	tokyo, err := calendar.Spec{Zone: "Asia/Tokyo", FirstDay: 15}.Load()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 12, 10, 0, 0, 0, 0, time.UTC)
	s := NewStore(cfg, now)
	count := func(month string, requests int64) {
		t.Helper()
		if err := s.Flush(now); err != nil {
			t.Fatal(err)
		}
		s.Add(Class{"api", "default"}, 7, Account{Requests: 1})
		if b := s.Snapshot(); s.Flush(now) != nil || b.Month != month || b.Requests() != requests {
			t.Errorf("at %v: %d requests in %s, want %d in %s", now, b.Requests(), b.Month, requests, month)
		}
	}
	count("2026-12", 1)
	s.SetCalendar(tokyo, now) // in this calendar, the month that began in November has not ended yet
	count("2026-12", 2)
	s = NewStore(cfg, now)
	s.SetCalendar(tokyo, now)
	count("2026-12", 3)
	now = time.Date(2027, 1, 14, 14, 59, 59, 0, time.UTC)
	count("2026-12", 4)
	s.Advance(now)
	now = now.Add(time.Second)
	s.Advance(now)
	if s.Snapshot().Month != "2027-01" {
		t.Errorf("at midnight the month is %s, even without a flush", s.Snapshot().Month)
	}
	count("2027-01", 1)
}
