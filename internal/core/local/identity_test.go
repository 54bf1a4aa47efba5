package local

import "testing"

func TestADuplicateSeenLongAgoIsNoReasonToYield(t *testing.T) {
	duplicate := Duplicate{Seen: 1, Last: 5}
	if !duplicate.Recent(5+duplicateWindow-1) || duplicate.Recent(5+duplicateWindow) || (Duplicate{}).Recent(1) {
		t.Error("a sighting counts for ten minutes")
	}
}
