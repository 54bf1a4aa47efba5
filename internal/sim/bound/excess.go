package bound

import (
	"slices"
	"time"
)

// Exchange is an admitted request as observed by its client. The admission happened between Sent
// and Received.
type Exchange struct{ Sent, Received time.Time }

// Excess returns the maximum number of requests that any time window admitted beyond rate (in
// requests/s), and the length of that window. The rate bound holds if the excess is at most the
// burst. A request counts only in windows that contain both its Sent and Received times, so a slow
// client cannot raise the result. The exchanges must be sorted by Received.
//
// The work for each exchange grows only with the number of exchanges that overlap it.
func Excess(exchanges []Exchange, rate float64) (most float64, window time.Duration) {
	starts, startOf := windowStarts(exchanges)
	oldest := 0
	for i, last := range exchanges {
		for j := oldest; j <= startOf[i]; j++ {
			starts[j].count++
			if excess := starts[j].excess(last.Received, rate); excess > most {
				most, window = excess, last.Received.Sub(starts[j].at)
			}
		}
		starts[startOf[i]].received = true
		// Once the oldest request is received, its window and the next one gain the same requests. So only the
		// one with the larger excess needs to be kept.
		for ; oldest+1 < len(starts) && starts[oldest].received; oldest++ {
			first, next := starts[oldest], &starts[oldest+1]
			if first.excess(next.at, rate) >= next.count {
				next.at, next.count = first.at, first.count
			}
		}
	}
	return most, window
}

// windowStart is a window that begins when a request is sent.
type windowStart struct {
	at       time.Time
	count    float64 // the requests that lie within the window so far
	received bool    // whether that request has been counted
}

func (s windowStart) excess(end time.Time, rate float64) float64 {
	return s.count - rate*end.Sub(s.at).Seconds()
}

// windowStarts returns a start for each exchange, in time order, and the position of each exchange's start.
func windowStarts(exchanges []Exchange) (starts []windowStart, startOf []int) {
	order := make([]int, len(exchanges))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return exchanges[a].Sent.Compare(exchanges[b].Sent) })
	starts, startOf = make([]windowStart, len(order)), make([]int, len(order))
	for position, i := range order {
		starts[position].at, startOf[i] = exchanges[i].Sent, position
	}
	return starts, startOf
}
