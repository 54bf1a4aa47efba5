package demand

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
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

func TestAMeterThatKeepsStallingDemandsOnlyItsBase(t *testing.T) {
	const limit, tick = 100 * allocator.Unit, 200 * time.Millisecond
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1, 1}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	now := int64(tick)
	l, m := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, now), New(Config{Classes: 1, Limit: limit, Tick: tick}, now)
	exceedsBaseAfter := func(readings int, interval time.Duration) bool {
		for range readings {
			now += int64(interval)
			for range interval / time.Millisecond {
				l.DecideRequest(now, &enforce.Request{Cost: 1}, nil)
			}
			m.Read(now, l, nil, false)
			m.Claim(now, alloc, 0, false)
		}
		return m.Demand[0] > limit/2
	}
	if !exceedsBaseAfter(10, tick) || !exceedsBaseAfter(1, time.Second) {
		t.Error("a flooded node demands only its base after at most one stall")
	}
	if exceedsBaseAfter(1, time.Second) {
		t.Error("it demands more than its base after two stalls")
	}
	if !exceedsBaseAfter(30, tick) {
		t.Error("it demands only its base although the stalls have ended")
	}
}
