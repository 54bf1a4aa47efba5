//go:build slow

package scenarios

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

func TestASlowLimitIsServedInEveryPeriod(t *testing.T) {
	t.Parallel()
	for _, c := range sample([]struct {
		name    string
		period  time.Duration
		poisson bool
		nodes   int
		asked   []float64
	}{
		{"even", time.Minute, false, 20, []float64{1200}},
		{"random", time.Minute, true, 20, []float64{1200}},
		{"two classes", time.Minute, true, 20, []float64{720, 480}},
		{"one class of two", time.Minute, true, 20, []float64{0, 1200}},
		{"an hour", time.Hour, true, 20, []float64{1200}},
		{"five busy nodes", time.Minute, true, 5, []float64{1200}},
	}) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := slowWorld(t, c.period, len(c.asked))
			w.poisson = c.poisson
			clients := w.ask(c.nodes, c.period, c.asked...)
			served := make([]int, *periods)
			if !tier.Full() {
				served = served[:2]
			}
			for i := range served {
				served[i] = w.servedIn(c.period, clients)
			}
			t.Log(served)
			if slices.Max(served) > 630 || slices.Min(served[1:]) < 588 {
				t.Error("want 98 to 105 % of 600, and at most 105 % in the first period")
			}
		})
	}
}

func TestAPauseSavesUpNoBurstInDeepBuckets(t *testing.T) {
	t.Parallel()
	w := slowWorld(t, time.Minute, 1)
	w.poisson = true
	clients := w.ask(20, time.Minute, 1200)
	w.servedIn(20*time.Second, clients)
	for _, c := range clients {
		c.stopped = true
	}
	w.servedIn(12*time.Second, nil)
	if got := w.servedIn(time.Minute, w.ask(20, time.Minute, 6000)); got > 630 {
		t.Errorf("%d served in the minute after a pause, want at most 630", got)
	}
}

// slowWorld returns 20 nodes that share 600 requests per period, and have been idle long enough to
// fill their buckets. Ticks are long, so that an hour is cheap to simulate.
func slowWorld(t *testing.T, period time.Duration, classes int) *world {
	w := newWorld(t, 3, func() *epoch.Document {
		d := testDocument(600, slices.Repeat([]int64{1}, 20)...)
		s, seconds := &d.Budgets[0].Spec, allocator.Rate(period/time.Second)
		s.Budget /= seconds
		s.Classes[0].Reservation /= seconds
		s.Classes[1].Reservation = s.Budget - s.Classes[0].Reservation
		if classes == 1 {
			return oneClass(d)
		}
		return d
	})
	tick := period / 120
	w.alter = func(c *core.Config) {
		c.File.Sizes = epoch.Sizes{"origin": {Period: period}}.Raised(c.File.Sizes)
	}
	w.Setup.Tick, w.Setup.Term = tick, 15*tick
	w.Setup.TurnLag = int64(tick) // packets wait for the next iteration of the control loop
	for _, h := range w.hosts {
		h.Start(true)
		// Drop timer events; the test runs the control loop five times per tick instead.
		h.Intercept = func(p engine.Packet) bool { return p.From == nil }
		var turn func()
		turn = func() {
			h.Turn(h.Reading(), true)
			w.after(tick/5, turn)
		}
		w.after(time.Duration(w.rng.Int64N(int64(tick))), turn)
	}
	w.servedIn(period/2, nil)
	return w
}
