package allowance

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Another calendar has other windows. So that the change gives nothing away, each node moves the
// claims of the running windows into the new calendar's present one, before it votes on that
// (rule "count-follows-calendar"). Any majority there then has every claim that a majority had
// confirmed before. The claims travel as they do between lineages, so they count once, however
// many nodes bring them.

// calendars are the one in force and the one of the adopted epoch.
type calendars struct {
	calendar, adoptedCalendar calendar.Calendar
	known                     bool
}

// SetCalendar gives the calendar of the adopted epoch. It counts once that is in force: until
// then the change may be abandoned, and a member may be of a version without calendars.
func (c *calendars) SetCalendar(adopted calendar.Calendar) {
	if c.adoptedCalendar = adopted; !c.known {
		c.calendar, c.known = adopted, true
	}
}

// Calendar returns the calendar in force.
func (c *calendars) Calendar() calendar.Calendar { return c.calendar }

func (c *calendars) followCalendar(active bool) (changed bool) {
	//mutant:calendar-changes-last set true at 1
	if active && c.adoptedCalendar.Spec() != c.calendar.Spec() {
		c.calendar, changed = c.adoptedCalendar, true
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

// setEnd leaves End empty for the windows that every version knows.
func (s *StoredTable) setEnd(end time.Time) {
	if s.End = end; s.in(calendar.Calendar{}) {
		s.End = time.Time{}
	}
}

// in reports whether the table is a window of c.
func (s *StoredTable) in(c calendar.Calendar) bool {
	start, end := c.Window(s.Per, s.Start)
	return start.Equal(s.Start) && end.Equal(s.end())
}

// migrateWindows empties the tables of other calendars that have not ended. They come from a change,
// from another lineage, or from new rules for the same zone.
func (b *Tracker) migrateWindows(wall time.Time) {
	for _, key := range slices.Sorted(maps.Keys(b.tables)) {
		from := b.tables[key]
		if from.budget != nil || !from.end().After(wall) || from.in(b.calendar) {
			continue
		}
		to := b.present(from.Budget, from.Per)
		if to == nil {
			continue // the allowance may come back
		}
		delete(b.tables, key)
		from.lower(0)
		b.unsaved = true
		// A node that has been away since before the new window began knows nothing of it. The
		// others have carried its claims into the window of that time.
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
		p.due = true // only a sheet has room for such claims
	}
}

// noteShared keeps [StoredTable].Shared. It is not worth a save of its own.
func (m *membership) noteShared(t *table, wall time.Time) {
	if t.voted || m.peers.others(m.self) == 0 {
		t.Shared, t.voted = wall.UTC().Truncate(time.Second), false
	}
}
