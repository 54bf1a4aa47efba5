package scenarios

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/engine"
)

// steeredWorld sends single requests through simulated nodes to backends with queues. Nodes and
// backends are placed on a line. Node i is next to backend i modulo the number of backends.
type steeredWorld struct {
	*engine.World
	t         testing.TB
	rand      *rand.Rand
	listeners []steering.Listener
	sites     []*site
	offered   [][2]float64           // by node and class
	choose    func(node int) int     // replaces steering, if set
	detour    func(i, j int) float64 // seconds added to a round trip, if set
	seen      traffic
}

// site is a backend: one queue in front of workers with exponential service times.
type site struct {
	capacity float64
	free     []int64 // the time at which each worker becomes free
	down     bool
	status   int
	reports  bool
	arrivals []int64 // arrival times in the last second
}

type traffic struct {
	admitted   [2]float64 // per second, by class
	load       []float64  // per second, by site
	noCapacity float64    // requests per second for which no backend had capacity
	latency    float64    // mean, ms
	answers    float64
	each       []float64 // latencies, ms
}

const siteGap = 0.080 // round-trip time between neighboring sites, in seconds

func newSteeredWorld(t testing.TB, nodes int, limit int64, capacities []float64, edit func(i int, l *steering.Listener)) *steeredWorld {
	return newSeededSteeredWorld(t, 1, nodes, limit, capacities, edit)
}

func newSeededSteeredWorld(t testing.TB, seed uint64, nodes int, limit int64, capacities []float64, edit func(i int, l *steering.Listener)) *steeredWorld {
	w := &steeredWorld{t: t, rand: rand.New(rand.NewPCG(seed, 2)), offered: make([][2]float64, nodes)}
	var names []string
	var backends []steering.Backend
	for j, c := range capacities {
		names, w.sites = append(names, fmt.Sprint("site", j)), append(w.sites, &site{capacity: c, free: make([]int64, 2), status: http.StatusOK})
		backends = append(backends, steering.Backend{Name: names[j], Capacity: c})
	}
	w.World = engine.New(engine.DefaultSetup(1, limit, engine.Matrix(nodes, func(i, k int) int64 { return int64(w.roundTrip(i, k%len(names)) * 5e8) })))
	w.Start()
	for i, h := range w.Hosts {
		l := steering.Listener{Name: "edge", Backends: slices.Clone(backends), Table: nil, Metric: orca.Auto, Budget: "b0", Sheds: true}
		if edit != nil {
			edit(i, &l)
		}
		var written []float64
		for _, b := range l.Backends {
			written = append(written, b.Capacity)
		}
		l.Table = route.NewTable(names, written)
		for j := range names {
			l.Table.Probed(j, time.Duration(w.roundTrip(i, j)*1e9))
		}
		w.listeners = append(w.listeners, l)
		h.Core.Steering().Configure(h.Reading(), w.listeners[i:])
		w.arrive(i, 0)
		w.arrive(i, 1)
	}
	w.run(5)
	return w
}

func (w *steeredWorld) roundTrip(i, j int) float64 {
	d := 0.004 + siteGap*math.Abs(float64(i%len(w.sites)-j))
	if w.detour != nil {
		d += w.detour(i, j)
	}
	return d
}

func (w *steeredWorld) after(seconds float64, do func()) {
	w.At(w.Now+int64(seconds*1e9), engine.Custom, do)
}

// offer sets each node's request rate for the first class.
func (w *steeredWorld) offer(rates ...float64) {
	for i, r := range rates {
		w.offered[i][0] = r
	}
}

func (w *steeredWorld) arrive(i, class int) {
	wait := 0.1
	if r, h := w.offered[i][class], w.Hosts[i]; r > 0 && h.Up {
		wait = w.rand.ExpFloat64() / r
		if h.Decide(h.Reading(), 0, class, 1) {
			w.seen.admitted[class]++
			w.send(i)
		}
	}
	w.after(wait, func() { w.arrive(i, class) })
}

func (w *steeredWorld) pick(i int) int {
	l, key := w.listeners[i], ""
	switch {
	case w.choose != nil:
		return w.choose(i)
	case l.Exported:
		left := w.rand.Float64()
		return slices.IndexFunc(l.Table.Weights(), func(f float64) bool { left -= f; return left < 0 })
	case l.Sticky:
		key = fmt.Sprint(w.rand.IntN(5000))
	}
	return l.Table.Pick(w.Hosts[i].Reading(), key, 0)
}

func (w *steeredWorld) send(i int) {
	j, table, sent := w.pick(i), w.listeners[i].Table, w.Now
	if j < 0 {
		w.seen.noCapacity++
		return
	}
	s, oneWay := w.sites[j], w.roundTrip(i, j)/2
	w.seen.load[j]++
	if s.down {
		w.after(2*oneWay, func() { table.Eject(j, "it is down"); w.send(i) })
		return
	}
	w.after(oneWay, func() {
		k := slices.Index(s.free, slices.Min(s.free))
		s.free[k] = max(s.free[k], w.Now) + int64(w.rand.ExpFloat64()*float64(len(s.free))/s.capacity*1e9)
		report := s.report(w.Now)
		w.after(float64(s.free[k]-w.Now)/1e9+oneWay, func() {
			w.seen.latency, w.seen.answers = w.seen.latency+float64(w.Now-sent)/1e6, w.seen.answers+1
			w.seen.each = append(w.seen.each, float64(w.Now-sent)/1e6)
			if !w.listeners[i].Exported {
				table.Answered(j, s.status, time.Duration(w.Now-sent))
				table.Reported(j, report)
			}
		})
	})
}

func (s *site) report(now int64) orca.Report {
	if !s.reports {
		return orca.Report{}
	}
	old, _ := slices.BinarySearch(s.arrivals, now-int64(time.Second))
	s.arrivals = append(s.arrivals[old:], now)
	return orca.Auto.Take(http.Header{"Endpoint-Load-Metrics": {fmt.Sprint("TEXT cpu_utilization=", min(1, float64(len(s.arrivals))/s.capacity))}})
}

// run simulates the given number of seconds and returns the traffic of that time.
func (w *steeredWorld) run(seconds float64) traffic {
	w.t.Helper()
	w.seen = traffic{load: make([]float64, len(w.sites))}
	w.Run(time.Duration(seconds * 1e9))
	if w.Err() != nil {
		w.t.Fatal(w.Err())
	}
	s := w.seen
	s.admitted = [2]float64{s.admitted[0] / seconds, s.admitted[1] / seconds}
	s.noCapacity = s.noCapacity / seconds
	s.latency = s.latency / s.answers
	for j := range s.load {
		s.load[j] /= seconds
	}
	if _, test := w.t.(*testing.T); test && s.answers > 0 {
		w.t.Logf("until %4.1f s: admitted %.0f, load %.0f, no capacity %.1f, %.1f ms", float64(w.Now)/1e9, s.admitted, s.load, s.noCapacity, s.latency)
	}
	return s
}

func (w *steeredWorld) status(i int) api.SteeredListener {
	return w.Hosts[i].Core.Steering().Status(w.Hosts[i].Reading(), true)[0]
}

func (w *steeredWorld) wantAlarms(i int, want ...api.AlarmKind) {
	w.t.Helper()
	got := w.Hosts[i].Core.Steering().Alarms(w.Hosts[i].Reading())
	if !slices.EqualFunc(got, want, func(a api.Alarm, k api.AlarmKind) bool { return a.Kind == k }) {
		w.t.Errorf("alarms %v, want %v", got, want)
	}
}

func (w *steeredWorld) within(what string, got, low, high float64) {
	w.t.Helper()
	if !(got >= low && got <= high) {
		w.t.Errorf("%s: %.4g, want %.4g to %.4g", what, got, low, high)
	}
}
