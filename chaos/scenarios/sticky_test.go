package scenarios

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
)

// threeReplicas returns three nodes with sticky routing. For each node, a different backend is
// slightly nearer.
func threeReplicas(t *testing.T) *steeredWorld {
	w := newSteeredWorld(t, 3, 1200, []float64{500, 500, 400}, func(_ int, l *steering.Listener) { l.Sticky = true })
	w.detour = func(i, j int) float64 { return -0.98 * siteGap * float64(max(i-j, j-i)) }
	for range 2 {
		for i, l := range w.listeners {
			for j := range w.sites {
				l.Table.Probed(j, time.Duration(w.roundTrip(i, j)*1e9))
			}
		}
		w.run(1)
	}
	return w
}

// backendsByKey returns the backends that each node chooses for 300 keys. It lets time pass between
// requests, so that no backend is overloaded.
func (w *steeredWorld) backendsByKey() (byNode [3]string) {
	for key := range 300 {
		for i, l := range w.listeners {
			j := l.Table.Pick(w.Hosts[i].Reading(), fmt.Sprint("user", key), 0)
			l.Table.Answered(j, http.StatusOK, time.Duration(w.roundTrip(i, j)*1e9))
			byNode[i] += fmt.Sprint(j)
		}
		w.Run(30 * time.Millisecond)
	}
	return byNode
}

func TestAllNodesSendAStickyKeyToTheSameReplica(t *testing.T) {
	w := threeReplicas(t)
	first := w.backendsByKey()[0]
	agree := func(when string) {
		t.Helper()
		moved := 0
		for _, backendsByKey := range w.backendsByKey() {
			for key := range backendsByKey {
				if backendsByKey[key] != first[key] {
					moved++
				}
			}
		}
		w.within("keys of 900 that moved "+when, float64(moved), 0, 0)
	}
	agree("when idle")
	w.offer(300, 100, 20)
	agree("under uneven load")

	w.sites[0].status = http.StatusInternalServerError
	w.run(4)
	w.within("load of a replica that fails", w.run(3).load[0], 0, 10)
	w.sites[0].status = http.StatusOK
	w.run(70)
	agree("after its repair")
}

func TestLoadReportsThatWereAskedForAndDoNotComeRaiseAnAlarm(t *testing.T) {
	w := newSteeredWorld(t, 1, 100, []float64{500}, func(_ int, l *steering.Listener) { l.Metric = "cpu_utilization" })
	w.wantAlarms(0)
	w.offer(20)
	w.run(3)
	w.wantAlarms(0, api.AlarmBackend)
	w.sites[0].reports = true
	w.run(1)
	w.wantAlarms(0)
}
