package enforce_test

import (
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/clock"
)

func benchLimiter(now int64, perSecond allocator.Rate) *enforce.Limiter {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, now)
	r := perSecond * allocator.Unit
	l.Schedule().Set(now-int64(time.Hour), []bucket.Step{{
		Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r / 2, r / 2},
	}})
	return l
}

// Rates per second. The wide rate never refuses within a benchmark; the narrow rate admits only a
// few requests.
const (
	wide   = 1_000_000_000
	narrow = 1
)

// subak returns a function that makes n decisions. Each reads the clock, charges class and budget,
// and counts demand.
func subak(now func() int64, perSecond allocator.Rate) func(n int) {
	l := benchLimiter(now(), perSecond)
	return func(n int) {
		for range n {
			l.Decide(now(), 0, 1)
		}
	}
}

// xtimerate makes n decisions by golang.org/x/time/rate, which charges one bucket
// and counts nothing.
func xtimerate(perSecond float64) func(n int) {
	l := rate.NewLimiter(rate.Limit(perSecond), int(perSecond))
	return func(n int) {
		for range n {
			l.Allow()
		}
	}
}

// onAllCores splits n decisions of one limiter over all cores.
func onAllCores(decide func(n int)) func(n int) {
	return func(n int) {
		var wg sync.WaitGroup
		cores := runtime.GOMAXPROCS(0)
		for range cores {
			wg.Go(func() { decide(n / cores) })
		}
		wg.Wait()
	}
}

// BenchmarkDecideBesideXTimeRate reports the nanoseconds per decision, and their ratio to
// x/time/rate's Allow under the same load. The results are medians of interleaved batches, so that
// all contenders see the same noise. The buckets fill, and per-core leases start, after about half
// a second.
func BenchmarkDecideBesideXTimeRate(b *testing.B) {
	boot := clock.NewBoot()

	for _, load := range []struct {
		name string
		over func(func(n int)) func(n int)
	}{
		{"one goroutine", func(f func(n int)) func(n int) { return f }},
		{"all cores", onAllCores},
	} {
		for _, rate := range []struct {
			name string
			rate int64
		}{{"admitted", wide}, {"refused", narrow}} {
			b.Run(load.name+"/"+rate.name, func(b *testing.B) {
				r := allocator.Rate(rate.rate)
				sides := []struct {
					name   string
					decide func(n int)
					ns     []float64
				}{
					{"xtimerate", load.over(xtimerate(float64(rate.rate))), nil},
					{"precise", load.over(subak(boot.Relaxed, r)), nil},
					{"in-order", load.over(subak(boot.Now, r)), nil},
				}
				const batch = 20_000
				for b.Loop() {
					for i := range sides {
						start := time.Now()
						sides[i].decide(batch)
						sides[i].ns = append(sides[i].ns, float64(time.Since(start))/batch)
					}
				}
				var theirs float64
				for i, s := range sides {
					slices.Sort(s.ns)
					ns := s.ns[len(s.ns)/2]
					b.ReportMetric(ns, s.name+"-ns")
					if i == 0 {
						theirs = ns
					} else {
						b.ReportMetric(ns/theirs, s.name+"-ratio")
					}
				}
			})
		}
	}
}

// BenchmarkDecideOnly is the decision without the clock.
func BenchmarkDecideOnly(b *testing.B) {
	now := int64(0)
	l := benchLimiter(now, wide)
	b.ReportAllocs()
	for b.Loop() {
		now += 100
		l.Decide(now, 0, 1)
	}
}

// BenchmarkDecideClient includes the lookup in the retry table, for a client that was never
// refused.
func BenchmarkDecideClient(b *testing.B) {
	clk := clock.NewBoot()
	l := benchLimiter(clk.Now(), wide)
	b.ReportAllocs()
	for b.Loop() {
		l.DecideRequest(clk.Now(), &enforce.Request{Cost: 1, Client: 12345}, nil)
	}
}
