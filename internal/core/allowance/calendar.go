package allowance

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// A change of calendar moves the boundaries of the daily and monthly windows, but must not reset
// the counts. So before a node votes on the new calendar's current window, it copies the claims of
// the old calendar's running windows into that window (rule "count-follows-calendar"). Any majority
// in the new window then has every claim that was confirmed before. The claims are copied in the
// same way as between lineages (counts.go), so each claim counts once, however many nodes copy it.

// calendars holds the calendar in force and the calendar of the adopted epoch.
type calendars struct {
	calendar, adoptedCalendar calendar.Calendar
	known                     bool
}

// SetCalendar sets the calendar of the adopted epoch. It takes effect only when that epoch is in
// force. Until then the change may be abandoned.
func (c *calendars) SetCalendar(adopted calendar.Calendar) {
	c.adoptedCalendar = adopted
	if !c.known {
		c.calendar, c.known = adopted, true
	}
}

// Calendar returns the calendar in force.
func (c *calendars) Calendar() calendar.Calendar { return c.calendar }

func (c *calendars) followCalendar(active bool) (changed bool) {
	//mutant:calendar-changes-last set true at 1
	if active && c.adoptedCalendar.Spec() != c.calendar.Spec() {
		c.calendar = c.adoptedCalendar
		changed = true
	}
	return changed
}

// end returns when the window ends.
func (s *StoredTable) end() time.Time {
	if !s.End.IsZero() {
		return s.End
	}
	_, end := calendar.Calendar{}.Window(s.Per, s.Start)
	return end
}

// setEnd sets the end of the window. For a UTC day or month it leaves End zero, which is the stored form
// of such a window.
func (s *StoredTable) setEnd(end time.Time) {
	s.End = end
	if s.in(calendar.Calendar{}) {
		s.End = time.Time{}
	}
}

// in reports whether the table's window is one of the windows of calendar c.
func (s *StoredTable) in(c calendar.Calendar) bool {
	start, end := c.Window(s.Per, s.Start)
	return start.Equal(s.Start) && end.Equal(s.end())
}

// migrateWindows finds the running windows whose boundaries do not match the current calendar, and
// moves their claims into the calendar's current window. Such windows result from a change of
// calendar, from another lineage, or from new rules for the same time zone.
func (b *Tracker) migrateWindows(wall time.Time) {
	for _, key := range slices.Sorted(maps.Keys(b.tables)) {
		from := b.tables[key]
		if from.budget != nil || !from.end().After(wall) || from.in(b.calendar) {
			continue
		}
		to := b.present(from.Budget, from.Per)
		if to == nil {
			continue // keep the table, because the allowance may be configured again
		}
		delete(b.tables, key)
		from.lower(0)
		b.unsaved = true
		// Drop the table without moving its claims if this node has had no contact with peers since
		// before the new window began. The peers have already counted those claims in an earlier
		// window.
		//mutant:count-follows-calendar set false
		if from.Shared.IsZero() || !from.Shared.Before(to.Start) {
			b.migrate(from, to)
		}
	}
}

func (b *Tracker) migrate(from, to *table) {
	if own := from.claimOf(b.self); own.Units != from.spent() {
		from.merge(Claim{Node: b.self, Version: own.Version + 1, Units: from.spent()})
	}
	var claims []Claim
	for _, c := range from.Claims {
		if c.Node != floorID {
			claims = append(claims, c.moved(b.cfg.Root^from.id, b.cfg.Root^to.id))
		}
	}
	b.mergeClaims(to, claims)
	to.Complete = to.Complete && from.Complete
	for _, p := range b.peers.byNode {
		p.due = true // gossip rows cannot carry these imported counts, so send a sync message
	}
}

// noteShared records in [StoredTable].Shared that a peer has just voted on the table, or that the
// node has no peers. The change does not trigger a save.
func (m *membership) noteShared(t *table, wall time.Time) {
	if t.voted || m.peers.others(m.self) == 0 {
		t.Shared, t.voted = wall.UTC().Truncate(time.Second), false
	}
}
