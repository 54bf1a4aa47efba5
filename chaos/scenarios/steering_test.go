package scenarios

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/engine"
)

// threeSites has six nodes, a limit of 1200/s and three backends of 500/s at 60 % load.
func threeSites(t *testing.T, edit func(int, *steering.Listener)) *steeredWorld {
	return seededThreeSites(t, 1, edit)
}

func seededThreeSites(t *testing.T, seed uint64, edit func(int, *steering.Listener)) *steeredWorld {
	w := newSeededSteeredWorld(t, seed, 6, 1200, []float64{500, 500, 500}, edit)
	w.offer(150, 150, 150, 150, 150, 150)
	w.run(6)
	return w
}

func TestALostBackendShedsTheLowerClassOnAllNodes(t *testing.T) {
	w := threeSites(t, nil)
	w.offered = [][2]float64{{450, 0}, {0, 200}, {0, 200}, {0, 100}, {0, 100}, {0, 100}}
	w.run(3)
	w.sites[2].down = true
	w.run(2)
	got := w.run(8)
	w.within("first class", got.admitted[0], 430, 470)
	w.within("both classes", got.admitted[0]+got.admitted[1], 800, 920)
	w.within("requests without backend capacity", got.noCapacity, 0, 0)
	w.within("requests to the lost backend", got.load[2], 0, 0)
	w.wantAlarms(0, api.AlarmBackend, api.AlarmCapacity)

	w.sites[2].down = false
	for _, l := range w.listeners {
		l.Table.Probed(2, 1)
	}
	w.run(1)
	got = w.run(4)
	w.within("both classes after its return", got.admitted[0]+got.admitted[1], 1080, 1200)
	w.wantAlarms(0)
}

func TestIdleNodesDoNotVouchForALostBackend(t *testing.T) {
	w := newSteeredWorld(t, 6, 1200, []float64{100, 100, 100}, nil)
	w.listeners[0].Table.Eject(2, "it is down")
	w.offer(400)
	w.run(5)
	got := w.run(5)
	w.within("admitted", got.admitted[0], 170, 185)
	w.within("requests without backend capacity", got.noCapacity, 0, 0)
}

func TestDistantNodesDoNotMoveToABackendThatHasJustDied(t *testing.T) {
	w := threeSites(t, nil)
	w.sites[2].down = true
	before := w.status(1).Backends[2].Sent
	w.run(2)
	w.within("requests of a distant node", float64(w.status(1).Backends[2].Sent-before), 0, 1)
}

func TestABackendThatReportsLowLoadGetsMoreUpToItsCapacity(t *testing.T) {
	w := threeSites(t, nil)
	w.sites[0].capacity = 2000
	w.offer(350, 50, 50, 350, 50, 50)
	modelled := w.run(5).load[0]
	w.sites[0].reports = true
	w.run(5)
	w.within("load", w.run(5).load[0], modelled+40, 485)
}

func TestASlowLinkMovesOneNodeAndLowersNoCapacity(t *testing.T) {
	w := threeSites(t, nil)
	w.offer(150, 50, 50, 100, 50, 50)
	w.detour = func(i, j int) float64 {
		if i+j == 0 {
			return 0.3
		}
		return 0
	}
	for range 5 {
		w.run(2)
		w.wantAlarms(0)
	}
	w.within("weight behind the slow link", w.status(0).Backends[0].Weight, 0, 0.02)
	w.within("weight at its neighbor", w.status(3).Backends[0].Weight, 0.98, 1)
}

func TestErrorsMoveTrafficButRefuseNone(t *testing.T) {
	w := threeSites(t, nil)
	w.sites[0].status = http.StatusInternalServerError
	w.offer(100, 100, 100, 100, 100, 100)
	w.run(3)
	w.within("load of the failing backend", w.run(5).load[0], 0, 10)
	w.wantAlarms(0, api.AlarmBackend)

	w = threeSites(t, nil)
	for _, s := range w.sites {
		s.status = http.StatusInternalServerError
	}
	w.within("admitted while all fail", w.run(5).admitted[0], 850, 950)
}

func TestABackendThatHangsLosesItsTraffic(t *testing.T) {
	w := threeSites(t, nil)
	w.offer(100, 100, 100, 100, 100, 100)
	w.sites[0].capacity = 0.001
	w.run(2)
	w.within("its load while the other nodes try it", w.run(3).load[0], 0, 30)
	w.within("its load", w.run(27).load[0], 0, 3)
	w.wantAlarms(0, api.AlarmBackend)
}

func TestBothSidesOfAPartitionTogetherOverloadNoBackend(t *testing.T) {
	w := threeSites(t, nil)
	for _, h := range w.Hosts {
		h.Intercept = func(p engine.Packet) bool { return p.From != nil && p.From.ID/3 != h.ID/3 }
	}
	w.offer(450, 50, 50, 450, 50, 50)
	for range 5 {
		got := w.run(2)
		w.within("highest load", slices.Max(got.load), 0, 500)
		w.within("requests without backend capacity", got.noCapacity, 0, 0)
	}
	w.within("reachable part", w.status(0).Reachable, 0.5, 0.5)
}

func TestANodeWithoutSteeringSendsNoReportAndKeepsItsCapacity(t *testing.T) {
	w := threeSites(t, nil)
	w.Hosts[5].Core.Steering().Configure(w.Hosts[5].Reading(), nil)
	w.run(5)
	row := w.Hosts[0].Ledger.PeerRow(w.Hosts[0].Core.Epoch().Roster[5].ID)
	w.within("bytes of its report", float64(len(row.Tagged.Part(ledger.TagSteering))), 0, 0)
	allowed := 0.0
	for i := range 5 {
		for _, b := range w.status(i).Backends {
			allowed += b.Allotment
		}
	}
	w.within("allotments of the others", allowed, 1150, 1350)
}

func TestDifferentCapacitiesRaiseAnAlarm(t *testing.T) {
	threeSites(t, func(i int, l *steering.Listener) { l.Backends[0].Capacity += float64(i / 5) }).wantAlarms(0, api.AlarmBackend)
}

// The benchmark advances the simulation between measured steering ticks, so that each tick reads
// new gossip rows with cold CPU caches.
func BenchmarkSteeringTickAt22By5(b *testing.B) {
	w := newSteeredWorld(b, 22, 2200, slices.Repeat([]float64{500}, 5), nil)
	w.offer(slices.Repeat([]float64{80}, 22)...)
	w.run(10)
	h := w.Hosts[0]
	var took []time.Duration
	for b.Loop() {
		w.run(0.2)
		began := time.Now()
		// Run the node's next tick early, so that it can be timed; the scheduled one is then
		// skipped.
		h.Core.Steering().Tick(h.Reading()+int64(w.Setup.Tick), false)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2]), "ns/op")
}
