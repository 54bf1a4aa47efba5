//go:build slow

package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/sim/engine"
)

// workers call an origin through complete nodes. Each waits for its turn, one call at a time.
type workers struct {
	*engine.World
	origin                     Origin
	limiter                    limiter
	served, throttled, refused int
}

func (w *workers) call(h *engine.Host) {
	const latency = 50 * time.Millisecond
	h.Serve(engine.Request{Cost: 1, Wait: 30 * time.Second, Explicit: true}, func(admitted bool, _ time.Duration) {
		w.At(w.Now+int64(latency), engine.Custom, func() { w.call(h) })
		if !admitted {
			w.refused++
			return
		}
		out := adapt.Outcome{Verdict: adapt.Served, Latency: latency}
		if ok, _, retry := w.limiter.take(&w.origin, time.Duration(w.Now).Seconds(), 1); ok {
			w.served++
		} else {
			w.throttled++
			out = adapt.Outcome{Verdict: adapt.Throttled, OverQuota: true, Signals: adapt.Signals{RetryAfter: retry}}
		}
		origin := h.Budget("b0").Limiter.Origin()
		origin.Follow(1)
		origin.Begin().End(out)
	})
}

func TestWorkersThatWaitUseACapForEachWindow(t *testing.T) {
	t.Parallel()
	const rate, span = 10, 120
	for _, nodes := range []int{1, 3} {
		for _, window := range []float64{5, 10, 30} {
			t.Run(fmt.Sprint(window, "s/", nodes), func(t *testing.T) {
				w := &workers{
					World:   startAdapting(engine.DefaultSetup(recorded.Seed(1), 2*rate, engine.CityDelays(nodes))),
					origin:  Origin{Accepts: rate, Depth: window, Fixed: true, RetryAfter: true},
					limiter: limiter{left: rate * window},
				}
				w.Run(seconds(window) - time.Duration(w.Now)%seconds(window)) // so that whole windows are measured
				for i := range 9 {
					w.call(w.Hosts[i%nodes])
				}
				w.Run(seconds(span))
				recorded.Figures(t, "%d of %d served, %d throttled, %d refused by a node", w.served, rate*span, w.throttled, w.refused)
				if w.served < rate*span*85/100 || w.throttled > w.served/5 || w.refused > 0 {
					t.Error("want 85 % of the cap used, a fifth of that throttled at most, and no refusal by a node")
				}
			})
		}
	}
}
