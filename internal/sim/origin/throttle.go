package origin

import (
	"errors"
	"time"
)

// ThrottleBurst is the burst that a throttling origin accepts: the requests that its rate allows in
// this time.
const ThrottleBurst = 250 * time.Millisecond

// throttle is the origin's optional rate limiter. The zero value admits everything.
type throttle struct {
	every int64 // ns between two requests
	due   int64 // theoretical arrival time of the next request, as in GCRA; each admission advances it by every
}

func (t *throttle) admits(at int64) bool {
	if t.due-at > int64(ThrottleBurst) {
		return false
	}
	t.due = max(t.due, at) + t.every
	return true
}

// Throttle makes the origin respond with 429 to requests above rate per second. A rate of 0 turns
// throttling off. Throttled requests still count as arrivals.
func (o *Origin) Throttle(rate int64) error {
	if rate < 0 || rate > limitMax {
		return errors.New("origin: the rate of a throttle is negative or too high")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.throttle = (throttle{})
	if rate > 0 {
		o.throttle.every = int64(time.Second) / rate
	}
	return nil
}
