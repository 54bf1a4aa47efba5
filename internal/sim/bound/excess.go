package bound

import "time"

// Exchange is an admitted request as observed by its client. The admission happened between Sent
// and Received.
type Exchange struct{ Sent, Received time.Time }

// Excess returns the maximum number of requests that any time window admitted beyond rate (in
// requests/s), and the length of that window. The rate bound holds if the excess is at most the
// burst. A request counts only in windows that contain both its Sent and Received times, so a slow
// client cannot raise the result. The exchanges must be sorted by Received.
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
