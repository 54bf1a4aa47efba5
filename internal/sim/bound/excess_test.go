package bound

import (
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestTheExcessCountsOnlyRequestsThatLieWithinAWindow(t *testing.T) {
	at := func(sent, received int64) Exchange { return Exchange{time.UnixMilli(sent), time.UnixMilli(received)} }
	// The slow request may have been admitted long before the other three.
	most, window := Excess([]Exchange{at(5000, 5010), at(5020, 5030), at(0, 5040), at(5010, 5100)}, 10)
	if most != 2 || window != 100*time.Millisecond {
		t.Errorf("%v above the rate in %v, want 2 in 100ms", most, window)
	}
}

func TestTheExcessIsThatOfTheWorstOfAllWindows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const rate = 100
		exchanges := make([]Exchange, rapid.IntRange(0, 40).Draw(t, "exchanges"))
		for i := range exchanges {
			sent := rapid.Int64Range(0, 300).Draw(t, "sent")
			exchanges[i] = Exchange{time.UnixMilli(sent), time.UnixMilli(sent + rapid.Int64Range(0, 100).Draw(t, "took"))}
		}
		slices.SortFunc(exchanges, func(a, b Exchange) int { return a.Received.Compare(b.Received) })
		var want float64
		for _, first := range exchanges {
			count := 0.0
			for _, last := range exchanges {
				if !last.Sent.Before(first.Sent) {
					count++
					want = max(want, count-rate*last.Received.Sub(first.Sent).Seconds())
				}
			}
		}
		if got, _ := Excess(exchanges, rate); math.Abs(got-want) > 1e-9 {
			t.Errorf("got an excess of %v, want %v", got, want)
		}
	})
}
