package demand

import "time"

// stalls notices that the process did not run for a while. The requests of that time still wait
// in its sockets when it wakes. A reading then would show a pause, and the next one a flood.
type stalls struct {
	last    int64 // when a reading was last due, lease clock
	skipped bool
}

// skip reports whether the reading at now is better left to the next. It never skips two in a row.
func (s *stalls) skip(now int64, tick time.Duration) bool {
	s.skipped = !s.skipped && s.last != 0 && now-s.last > int64(tick+tick/2)
	s.last = now
	return s.skipped
}
