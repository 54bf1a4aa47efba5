package bucket

import (
	"testing"
	"time"
)

func TestARaiseAfterAPauseDoesNotRefillWhatRequestsHaveTaken(t *testing.T) {
	const beforePause, afterPause = int64(10 * time.Second), int64(12 * time.Second)
	var clock int64
	g := earning(Config{Now: func() int64 { return clock }}, 100)
	drain := func() (admitted int) {
		for g.decide(afterPause, 0, 1).OK {
			admitted++
		}
		return admitted
	}
	clock = afterPause
	first := drain()
	g.set(beforePause, []Step{stepOf(forever, 300)})
	if second := drain(); first < 99 || second > 0 {
		t.Errorf("admitted %d before the raise and %d after it, want one bucket of 100", first, second)
	}
}
