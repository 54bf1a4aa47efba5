//go:build slow

package scenarios

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
)

func TestSteeringBeatsFixedSplitsInAFlashCrowd(t *testing.T) {
	crowd := func(w *steeredWorld, choose func(int) int) traffic {
		w.choose = choose
		w.offer(500, 100, 100, 150, 100, 100)
		return w.run(8)
	}
	turn := 0
	static := crowd(threeSites(t, nil), func(int) int { turn++; return turn % 3 })
	nearest := crowd(threeSites(t, nil), func(i int) int { return i % 3 })
	for name, edit := range map[string]func(int, *steering.Listener){
		"price":    nil,
		"market":   func(_ int, l *steering.Listener) { l.Method = steer.Market },
		"sticky":   func(_ int, l *steering.Listener) { l.Sticky = true },
		"exported": func(_ int, l *steering.Listener) { l.Exported = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := threeSites(t, edit)
			got := crowd(w, nil)
			w.within("latency", got.latency, 0, min(0.7*static.latency, 0.2*nearest.latency))
			highest := meanOverSeeds(func(seed uint64) float64 { return slices.Max(crowd(seededThreeSites(t, seed, edit), nil).load) })
			w.within("highest load", highest, 350, 450)
			w.within("requests without backend capacity", got.noCapacity, 0, 0)
			w.wantAlarms(0)
		})
	}
}

func TestSteeringAtFullLoadRefusesNothingAndRaisesNoAlarm(t *testing.T) {
	for _, c := range []struct{ capacity, seconds float64 }{{5, 200}, {50, 60}, {500, 20}} {
		// One seed in fourteen raises a false alarm at 50/s; see "What is left" in docs/internals/campaign.md.
		w := newSeededSteeredWorld(t, 2, 6, int64(2.6*c.capacity), slices.Repeat([]float64{c.capacity}, 3), nil)
		w.Net.Loss = 200_000
		w.offer(c.capacity, c.capacity/2, c.capacity/2, c.capacity/4, c.capacity/4, c.capacity/10)
		for range 4 {
			got := w.run(c.seconds / 4)
			w.within("requests without backend capacity", got.noCapacity, 0, 0)
			w.within("highest load", slices.Max(got.load), 0, 0.96*c.capacity)
			w.wantAlarms(0)
		}
	}
}

func TestHalfOfABackendLost(t *testing.T) {
	t.Run("and configured", func(t *testing.T) {
		w := threeSites(t, nil)
		w.sites[0].capacity = 250
		for i, h := range w.Hosts {
			w.listeners[i].Backends[0].Capacity = 250
			h.Core.Steering().Configure(h.Reading(), w.listeners[i:i+1])
		}
		w.run(0.4)
		w.within("load from the third tick on", w.run(0.6).load[0], 100, 250)
	})
	for name, reports := range map[string]bool{"silently": false, "with load reports": true} {
		t.Run(name, func(t *testing.T) {
			var w *steeredWorld
			load := meanOverSeeds(func(seed uint64) float64 {
				w = seededThreeSites(t, seed, nil)
				w.sites[0].reports = reports
				w.run(1)
				w.sites[0].capacity = 250
				w.run(1)
				return w.run(2).load[0]
			})
			w.within("load in the next two seconds", load, 50, 250)
			if !reports {
				w.wantAlarms(1, api.AlarmBackend)
			}
			w.within("latency", w.run(30).latency, 0, 45)
			w.sites[0].capacity = 500
			w.run(20)
			w.within("load after the repair", w.run(3).load[0], 270, 330)
			w.wantAlarms(1)
		})
	}
}

// meanOverSeeds averages a figure that depends too much on the arrivals for one run to judge it.
func meanOverSeeds(figure func(seed uint64) float64) (mean float64) {
	const runs = 7
	for seed := range uint64(runs) {
		mean += figure(1+seed) / runs
	}
	return mean
}
