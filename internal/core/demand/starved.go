package demand

import "time"

// StarvationDetector infers from late meter readings that the process has too little CPU. Requests
// then wait uncounted in its sockets, so demand appears to fall although it has not.
type StarvationDetector struct {
	late  time.Duration // moving average of the readings' delay
	until int64         // the process counts as starved until this time, on the lease clock; 0 if it never was
}

const (
	// A node is starved of CPU if its meter readings are more than starvedLate late on average. A
	// single delay counts as at most twice starvedLate, so it takes three late readings in a row to
	// exceed the threshold.
	starvedLate = 25 * time.Millisecond
	// starvedFor is how long the starved state lasts, to bridge readings that are on time by
	// chance.
	starvedFor = time.Second
)

// Observe records how late a reading is, and reports whether the node is starved of CPU.
func (p *StarvationDetector) Observe(now int64, late time.Duration) (starved bool) {
	if p.late += (min(max(late, 0), 2*starvedLate) - p.late) / 4; p.late > starvedLate {
		p.until = now + int64(starvedFor)
	}
	return p.until != 0 && now < p.until
}
