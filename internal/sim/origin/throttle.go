package origin

import (
	"errors"
	"time"
)

// throttleBurst is how much of its rate a throttling origin takes at once.
const throttleBurst = 250 * time.Millisecond

// throttle is the one limit that an origin can be told to have. The zero value takes everything.
type throttle struct {
	every int64 // ns between two requests
	due   int64 // when it has caught up with what it took
}

func (t *throttle) admits(at int64) bool {
	if t.due-at > int64(throttleBurst) {
		return false
	}
	t.due = max(t.due, at) + t.every
	return true
}

// Throttle makes the origin answer 429 above so many requests a second, or never if that is 0.
// Such requests still count as arrivals.
func (o *Origin) Throttle(rate int64) error {
	if rate < 0 || rate > limitMax {
		return errors.New("origin: the rate of a throttle is negative or too high")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.throttle = (throttle{}); rate > 0 {
		o.throttle.every = int64(time.Second) / rate
	}
	return nil
}
