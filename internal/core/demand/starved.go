package demand

import "time"

// StarvationDetector tells from late readings that the process has too little CPU for its requests. They then
// wait in its sockets, uncounted, and its demand seems to fall although they will all come.
type StarvationDetector struct {
	late  time.Duration // the moving average
	until int64         // lease clock; 0 if it was never starved
}

const (
	// A node is starved if its readings are starvedLate late on average. One pause counts as at
	// most twice that, so it takes three late readings in a row.
	starvedLate = 25 * time.Millisecond
	// starvedFor bridges the readings that come on time by chance.
	starvedFor = time.Second
)

// Observe notes how late a reading is, and reports whether the node is starved.
func (p *StarvationDetector) Observe(now int64, late time.Duration) (starved bool) {
	if p.late += (min(max(late, 0), 2*starvedLate) - p.late) / 4; p.late > starvedLate {
		p.until = now + int64(starvedFor)
	}
	return p.until != 0 && now < p.until
}
