package demand

import "time"

// stalls detects that the process was paused. Requests from that time are still in its sockets when
// it resumes, so an immediate reading would show no traffic, and the next one a flood.
type stalls struct {
	last    int64 // when a reading was last due, lease clock
	skipped bool
}

// skip reports whether the reading at now should be skipped because the process has just resumed.
// It never skips two in a row.
func (s *stalls) skip(now int64, tick time.Duration) bool {
	s.skipped = !s.skipped && s.last != 0 && now-s.last > int64(tick+tick/2)
	s.last = now
	return s.skipped
}
