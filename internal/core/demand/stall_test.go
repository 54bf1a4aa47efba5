package demand

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyTheFirstReadingAfterAStallIsSkipped(t *testing.T) {
	var s stalls
	var got []int
	for _, ms := range []int{50, 100, 300, 900, 950, 1500, 2000, 2500} {
		if s.skip(int64(ms)*int64(time.Millisecond), 200*time.Millisecond) {
			got = append(got, ms)
		}
	}
	if want := []int{900, 1500, 2500}; !slices.Equal(got, want) {
		t.Errorf("skipped the readings at %v ms, want %v", got, want)
	}
}
