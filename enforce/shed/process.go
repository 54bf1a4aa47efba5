package shed

import (
	"runtime/metrics"
	"time"
)

// Process returns a function that samples this process. Its Delay covers the time since
// the previous sample.
func Process(inFlight func() int64) func() Load {
	samples := []metrics.Sample{
		{Name: "/sched/latencies:seconds"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	var before []uint64
	return func() Load {
		before = append(before[:0], samples[0].Value.Float64Histogram().Counts...)
		metrics.Read(samples)
		return Load{
			Delay:    percentile90(samples[0].Value.Float64Histogram(), before),
			Memory:   int64(samples[1].Value.Uint64() - samples[2].Value.Uint64() - samples[3].Value.Uint64()),
			InFlight: inFlight(),
		}
	}
}

// percentile90 returns the 90th percentile of the observations added to h since before. A single
// slow observation is ignored, because any pause of the machine causes one.
func percentile90(h *metrics.Float64Histogram, before []uint64) time.Duration {
	var all, slow uint64
	for i, n := range h.Counts {
		all += n - before[i]
	}
	for i := len(h.Counts) - 1; i > 0; i-- {
		if slow += h.Counts[i] - before[i]; slow > max(all/10, 1) {
			return time.Duration(h.Buckets[i] * float64(time.Second))
		}
	}
	return 0
}
