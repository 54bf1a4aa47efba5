package scenarios

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// BenchmarkChangeWAN measures how long a configuration change takes over a wide area network. It
// simulates 22 nodes with one-way delays of 2 to 141 ms (a longest round trip of 282 ms), one of
// them flooded. The figures are milliseconds of virtual time: until the enforced shares add up to
// at most the halved budget, and until the restored budget is in force everywhere. The ns/op figure
// is meaningless.
func BenchmarkChangeWAN(b *testing.B) {
	for _, loss := range []float64{0, 0.2} {
		b.Run(fmt.Sprintf("loss%.0f%%", loss*100), func(b *testing.B) {
			var cut, raised []float64
			for b.Loop() {
				cut, raised = wanChanges(b, loss, repeats(10))
			}
			row := fmt.Sprintf("%.0f %%", loss*100)
			for i, took := range [][]float64{cut, raised} {
				name := []string{"cut", "raise"}[i]
				mean, worst := floats.Sum(took)/float64(len(took)), slices.Max(took)
				b.ReportMetric(mean, name+"-mean-ms")
				b.ReportMetric(worst, name+"-max-ms")
				row += fmt.Sprintf(" | %.0f / %.0f ms", mean, worst)
			}
			b.Attr("row", row)
			b.ReportMetric(0, "ns/op")
		})
	}
}

func wanChanges(b *testing.B, loss float64, times int) (cut, raised []float64) {
	weights := make([]int64, 22)
	for i := range weights {
		weights[i] = int64(20 + i*37%75)
	}
	w := newWorld(b, 11, func() *epoch.Document { return testDocument(100_000, weights...) })
	w.delay, w.jitter = 2*time.Millisecond, 139*time.Millisecond
	w.start()
	w.even(30_000)
	w.hosts[0].load[1] = 200_000
	w.run(5 * time.Second)
	w.loss = loss
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	for i := range times {
		h := w.hosts[1+i*7%21]
		half := h.apply(core.Change{Document: h.edit(limited(50_000-int64(i), 60, 40))})
		cut = append(cut, ms(w.until(10*time.Second, "the cut is in force", func() bool {
			sum := allocator.Rate(0)
			for _, h := range w.hosts {
				sum += h.share()
			}
			return sum <= 50_000*allocator.Unit
		})))
		w.until(10*time.Second, "the cut is active", w.everywhere(half.Epoch))
		w.run(time.Second)
		full := h.apply(core.Change{Document: h.edit(limited(99_999-int64(i), 60, 40))})
		raised = append(raised, ms(w.until(10*time.Second, "the raise is in force", w.everywhere(full.Epoch))))
		w.run(time.Second)
	}
	return cut, raised
}

func TestAnEpochOfManyPartsComesThroughLoss(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 90, manyBudgets(100))
	w.start()
	w.loss = 0.2
	h := w.hosts[0]
	d := h.edit(func(d *epoch.Document) {
		for b := range d.Budgets {
			d.Budgets[b].Burst = time.Second + time.Duration(w.rng.Int64N(int64(time.Second)))
			d.Budgets[b].Name = fmt.Sprintf("budget-%016x", w.rng.Uint64())
		}
	})
	p := h.apply(core.Change{Document: d})
	if n := len(h.Core.Epoch().Body); n < 2000 {
		t.Fatalf("a body of %d bytes has not many parts, so the test's precondition does not hold", n)
	}
	took := w.until(10*time.Second, "active everywhere", w.everywhere(p.Epoch))
	t.Logf("a body of %d bytes at 20 %% loss: active everywhere after %s", len(h.Core.Epoch().Body), took)
}
