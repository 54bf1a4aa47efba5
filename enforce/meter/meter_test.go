package meter_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/meter"
)

// These tests have exact counts. Those in traffic_test.go measure the accuracy with random arrivals.

const interval = int64(50 * time.Millisecond)

type feeder struct {
	*meter.Meter
	now int64
}

// settled returns a meter that has seen the same count in each interval for five seconds.
func settled(cfg meter.Config, count int64) *feeder {
	f := &feeder{Meter: meter.New(cfg)}
	f.Update(0, 1e9) // the first call only starts the clock
	f.feed(repeat(count, 100)...)
	return f
}

func repeat(count int64, times int) []int64 { return slices.Repeat([]int64{count}, times) }

// feed returns the last demand in units per interval, and the positions of the counts, from 1, after which a
// jump was published.
func (f *feeder) feed(counts ...int64) (demand float64, jumps []int) {
	for i, count := range counts {
		f.now += interval
		rate, jumped := f.Update(f.now, count)
		demand = float64(rate) / float64(allocator.Unit) / 20
		if jumped {
			jumps = append(jumps, i+1)
		}
	}
	return demand, jumps
}

func TestAStepIsFoundAsSoonAsItExceedsTheNoiseAndTheThreshold(t *testing.T) {
	for _, c := range []struct {
		from, to, jumpPPM int64
		want              []int
	}{
		{100, 150, 0, []int{2}}, // 5 sigma in one interval, which the next confirms
		{100, 50, 0, []int{2}},
		{100, 135, 0, []int{4}}, // 7 sigma in four
		{100, 104, 0, nil},
		{1_000_000, 1_060_000, 0, []int{2}},
		{1_000_000, 1_040_000, 0, nil}, // far beyond the noise, but under 5 %
		{1_000_000, 1_040_000, 30_000, []int{2}},
		{0, 1, 0, nil}, // one request after an idle period
	} {
		f := settled(meter.Config{JumpPPM: c.jumpPPM}, c.from)
		if demand, jumps := f.feed(repeat(c.to, 4)...); !slices.Equal(jumps, c.want) || jumps != nil && math.Abs(demand-float64(c.to)) > 1 {
			t.Errorf("%+v: got %.1f after the jumps %v", c, demand, jumps)
		}
	}
	if demand, jumps := settled(meter.Config{SmoothTicks: 1000}, 400).feed(repeat(430, 16)...); len(jumps) != 1 || math.Abs(demand-430) > 3 {
		t.Errorf("a step that needs sixteen intervals: got %.1f after the jumps %v", demand, jumps)
	}
}

func TestOnlyARiseIsOverstatedAndOnlyForTwoTicks(t *testing.T) {
	for _, to := range []int64{50, 200} {
		f := settled(meter.Config{}, 100)
		first, _ := f.feed(to, to)
		later, _ := f.feed(repeat(to, 8)...)
		if want := float64(to + to/200); first != want || later != float64(to) {
			t.Errorf("to %d: got %v, and later %v", to, first, later)
		}
	}
}

func TestASmallChangeIsSmoothedAndPublishedOutsideTheBand(t *testing.T) {
	const from, to = 10_000, 10_400
	for _, c := range []struct {
		cfg       meter.Config
		intervals int
		want      float64
	}{
		{meter.Config{BandPPM: 1}, 40, from + (to-from)*(1-1/math.E)},
		{meter.Config{BandPPM: 1, Tick: 100 * time.Millisecond}, 20, from + (to-from)*(1-1/math.E)},
		{meter.Config{}, 20, from},
		{meter.Config{}, 200, from * 1.02},
	} {
		if got, _ := settled(c.cfg, from).feed(repeat(to, c.intervals)...); math.Abs(got-c.want) > 10 {
			t.Errorf("%+v: got %.0f", c, got)
		}
	}
}

func TestASpikeIsAveragedUnlessARiseFollowsIt(t *testing.T) {
	for _, c := range []struct {
		counts []int64
		want   float64
	}{
		{[]int64{500, 100, 100}, 100 + 400/40},
		{[]int64{500, 100, 170, 170}, 170},
	} {
		if got, _ := settled(meter.Config{}, 100).feed(c.counts...); math.Abs(got-c.want) > 2 {
			t.Errorf("%v: got %.1f, want %.0f", c.counts, got, c.want)
		}
	}
}

func TestRecurringBurstsBecomeNoise(t *testing.T) {
	for _, pattern := range [][]int64{{1000, 0, 0, 0}, {500, 500, 0, 0}} {
		f := settled(meter.Config{}, 250)
		f.feed(slices.Repeat(pattern, 100)...)
		if demand, jumps := f.feed(slices.Repeat(pattern, 50)...); jumps != nil || math.Abs(demand-250) > 25 {
			t.Errorf("%v: got %.0f and the jumps %v", pattern, demand, jumps)
		}
	}
}

func TestALowRateThatEndsReachesZero(t *testing.T) {
	if got, _ := settled(meter.Config{BandPPM: 1e6}, 1).feed(repeat(0, 1000)...); got != 0 {
		t.Errorf("got %v", got)
	}
}

func TestCountsOfShortIntervalsAddUp(t *testing.T) {
	m := meter.New(meter.Config{})
	var got allocator.Rate
	for ms := range int64(2000) {
		got, _ = m.Update(ms*int64(time.Millisecond), 500*(ms%5/4))
	}
	if got != 100_000*allocator.Unit {
		t.Errorf("got %d", got)
	}
}

func TestAnyCountsGiveADemandThatABucketSupports(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		m, now := meter.New(meter.Config{}), int64(0)
		for range 100 {
			now += 1 << rng.IntN(45)
			if got, _ := m.Update(now, int64(rng.Uint64())>>rng.IntN(64)); got < 0 || got > bucket.MaxRate {
				t.Fatalf("got %d", got)
			}
		}
	}
}
