package bound

import "time"

// Exchange is an admitted request as its client saw it. The decision lies between the two instants.
type Exchange struct{ Sent, Received time.Time }

// Excess returns the most that a window of any length has admitted above a rate in requests/s,
// and that window's length. The bound is kept if that is no more than the burst. A request counts
// only in windows that contain it whole, so a slow client cannot raise the result. The answers
// must be in the order in which they were received.
func Excess(exchanges []Exchange, rate float64) (most float64, window time.Duration) {
	for _, first := range exchanges {
		count := 0.0
		for _, last := range exchanges {
			if last.Sent.Before(first.Sent) {
				continue
			}
			count++
			if w := last.Received.Sub(first.Sent); count-rate*w.Seconds() > most {
				most, window = count-rate*w.Seconds(), w
			}
		}
	}
	return most, window
}
