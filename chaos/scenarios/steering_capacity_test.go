//go:build slow

package scenarios

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
)

// wideSites returns three nodes with a limit of 450/s, and two backends of 300/s, each with 30
// workers that need 100 ms per request. The parameter written is the ratio of the backends'
// configured capacity to their true capacity; 0 leaves the capacity unset.
func wideSites(t *testing.T, written float64) *steeredWorld {
	w := newSteeredWorld(t, 3, 450, []float64{300, 300}, func(_ int, l *steering.Listener) {
		for j := range l.Backends {
			l.Backends[j].Capacity *= written
		}
	})
	for _, s := range w.sites {
		s.free = make([]int64, 30)
	}
	return w
}

// settled checks, in three intervals of 20 s, that the backends are well utilized and build no
// queue.
func (w *steeredWorld) settled(capacity, medianMillis float64) {
	w.t.Helper()
	for range 3 {
		got := w.run(20)
		slices.Sort(got.each)
		w.within("admitted", got.admitted[0], 0.8*capacity, 1.03*capacity)
		w.within("median latency", got.each[len(got.each)/2], 0, medianMillis)
	}
}

func TestBackendsThatBecomeThreeTimesSlowerDoNotQueue(t *testing.T) {
	for name, written := range map[string]float64{"with a capacity": 1, "without": 0} {
		t.Run(name, func(t *testing.T) {
			w := wideSites(t, written)
			w.offer(160, 160, 160)
			w.run(10)
			w.sites[0].capacity, w.sites[1].capacity = 100, 100
			w.run(20)
			w.settled(200, 500) // twice the median latency without load
			w.sites[0].capacity, w.sites[1].capacity = 300, 300
			w.run(25)
			w.within("admitted after the repair", w.run(5).admitted[0], 420, 460)
		})
	}
}

func TestACapacityThatIsFiveTimesTooHighIsCorrected(t *testing.T) {
	w := wideSites(t, 1)
	w.sites[0].capacity, w.sites[1].capacity = 60, 60
	w.sites[0].free, w.sites[1].free = make([]int64, 6), make([]int64, 6)
	w.offer(160, 160, 160)
	w.run(25)
	w.settled(120, 330) // three times the unloaded median latency, because with only six workers a queue forms well below capacity
	w.wantAlarms(0, api.AlarmBackend, api.AlarmCapacity)
}

func TestWithoutCapacitiesTrafficStaysNearUntilThatBackendIsFull(t *testing.T) {
	w := wideSites(t, 0)
	w.offer(100, 0, 100)
	w.run(5)
	w.within("load of the far backend", w.run(10).load[1], 0, 40)
	w.offer(210, 0, 210)
	w.run(20)
	got := w.run(40)
	w.within("admitted", got.admitted[0], 410, 430)
	w.within("load of the near backend", got.load[0], 200, 300)
	w.within("latency", got.latency, 0, 200)
	w.wantAlarms(0)
}
