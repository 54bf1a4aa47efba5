package shed

import (
	"runtime/metrics"
	"testing"
	"time"
)

// Three classes offer 1000 requests a second each to a process that can serve fewer.
func TestTheLowestClassGoesFirst(t *testing.T) {
	for capacity, want := range map[int64][3][2]int{ // minimum and maximum admitted per second, by class
		3100: {{1000, 1000}, {1000, 1000}, {1000, 1000}},
		2500: {{1000, 1000}, {1000, 1000}, {350, 520}},
		1500: {{1000, 1000}, {350, 520}, {0, 0}},
		500:  {{350, 520}, {0, 0}, {0, 0}},
	} {
		backlog := int64(0) // in thousandths of a request; at most 100 clients wait
		s := New(Load{InFlight: capacity / 50}, func() Load { return Load{InFlight: backlog / 1000} })
		var served [3]int
		for ms := range int64(30_000) {
			for k := range served {
				if !s.Drops(ms*1e6, k, 3) {
					backlog += 1000
					served[k] += int(ms / 15_000)
				}
			}
			backlog = min(max(0, backlog-capacity), 100_000)
		}
		for k, n := range served {
			if n < 15*want[k][0] || n > 15*want[k][1] {
				t.Errorf("capacity %d: class %d got %d/s, want %v", capacity, k, n/15, want[k])
			}
		}
		backlog = 0
		if s.Drops(int64(time.Minute), 2, 3) {
			t.Errorf("capacity %d: still shedding after a pause", capacity)
		}
	}
}

func TestTheDelayIsOfNewObservationsOnly(t *testing.T) {
	for want, counts := range map[time.Duration][]uint64{0: {0, 0, 501}, time.Millisecond: {0, 95, 505}, time.Second: {0, 80, 520}} {
		if got := percentile90(&metrics.Float64Histogram{Counts: counts, Buckets: []float64{0, 0.001, 1, 2}}, []uint64{0, 0, 500}); got != want {
			t.Errorf("%v: %v, want %v", counts, got, want)
		}
	}
}

func TestDelaySparesTheHighestOfSeveralClasses(t *testing.T) {
	s, now := New(Load{Delay: time.Millisecond}, func() Load { return Load{Delay: time.Second} }), int64(0)
	for ; now < int64(time.Minute); now += interval {
		if s.Drops(now, 0, 2) {
			t.Fatal("the highest class lost a request")
		}
	}
	if !s.Drops(now, 1, 2) || !s.Drops(now, 0, 1) {
		t.Error("a lower class, or a budget's only one, was not shed")
	}
}
