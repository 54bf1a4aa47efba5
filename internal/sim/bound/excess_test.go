package bound

import (
	"testing"
	"time"
)

func TestTheExcessCountsOnlyRequestsThatLieWithinAWindow(t *testing.T) {
	at := func(sent, received int64) Exchange { return Exchange{time.UnixMilli(sent), time.UnixMilli(received)} }
	// The slow request may have been admitted long before the other three.
	most, window := Excess([]Exchange{at(5000, 5010), at(5020, 5030), at(0, 5040), at(5010, 5100)}, 10)
	if most != 2 || window != 100*time.Millisecond {
		t.Errorf("%v above the rate in %v, want 2 in 100ms", most, window)
	}
}
