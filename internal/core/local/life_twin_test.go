package local

import "testing"

func TestASightingOfLongAgoIsNoReasonToYield(t *testing.T) {
	twin := Twin{Seen: 1, Last: 5}
	if !twin.Recent(5+twinWindow-1) || twin.Recent(5+twinWindow) || (Twin{}).Recent(1) {
		t.Error("a sighting counts for ten minutes")
	}
}
