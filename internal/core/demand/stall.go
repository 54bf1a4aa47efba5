package demand

import "time"

// stalls detects that the process was paused. Requests from that time are still in its sockets when
// it resumes, so an immediate reading would show no traffic, and the next one a flood.
type stalls struct {
	last    int64 // when a reading was last due, lease clock
	skipped bool
}

// starvation records when the last two stalls of a busy meter ended.
type starvation struct{ lastAt, earlierAt int64 }

// starvedFor is the time within which two stalls show that a node cannot use what it borrows.
const starvedFor = int64(5 * time.Second)

func (s *starvation) note(now int64) { s.earlierAt, s.lastAt = s.lastAt, now }

// Starved reports whether the meter demands only its base, because the node keeps stalling.
func (m *Meter) Starved() bool {
	return m.starvation.earlierAt != 0 && m.stalls.last-m.starvation.earlierAt < starvedFor
}

// skip reports whether the reading at now should be skipped because the process has just resumed.
// It never skips two in a row.
func (s *stalls) skip(now int64, tick time.Duration) bool {
	s.skipped = !s.skipped && s.ends(now, tick)
	s.last = now
	return s.skipped
}

// ends reports whether a stall ends with the reading at now.
func (s *stalls) ends(now int64, tick time.Duration) bool {
	return s.last != 0 && now-s.last > int64(tick+tick/2)
}
