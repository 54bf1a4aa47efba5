package routing

import (
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/base/tier"
)

func scenario(name string) Scenario {
	return Scenarios()[slices.IndexFunc(Scenarios(), func(s Scenario) bool { return s.Name == name })]
}

func ours() []Method { return slices.DeleteFunc(Methods(), func(m Method) bool { return !m.Ours }) }

func run(t *testing.T, c Case, methods []Method) Outcome {
	t.Helper()
	o, err := Run(t.Context(), c, methods, 2)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestNodesStayNearTheOptimumInEveryScenario(t *testing.T) {
	scenarios := Scenarios()
	if !tier.Full() {
		scenarios = scenarios[:1]
	}
	for _, s := range scenarios {
		for _, r := range run(t, Case{s, Cities(), 200, 1}, ours()).Results {
			if r.Ratio < 1 || r.Ratio > 1.10 || r.Overload > 3 || r.Refused > 0.001 {
				t.Errorf("%s, %s: ratio %.3f, %d ticks of overload, refused %g", s.Name, r.Method, r.Ratio, r.Overload, r.Refused)
			}
		}
	}
}

func TestOverloadEndsWhenRowsArriveThoughTheBudgetIsAlwaysFull(t *testing.T) {
	n, _, err := Input{Demand: "150%"}.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range run(t, Case{scenario("flash"), n, 60, 1}, ours()).Results {
		if r.Overload > 3 {
			t.Errorf("%s: %d ticks of overload", r.Method, r.Overload)
		}
	}
}

func TestRunsRepeatAndNoMethodBeatsTheOptimumOrLosesTraffic(t *testing.T) {
	c := Case{scenario("loss"), Cities(), 20, 1}
	c.Network.Locations[0].RTT[slices.Index(c.Network.Places, "fra")] = math.Inf(1)
	c.Network.Locations[1].Demand = 0
	first := run(t, c, Methods())
	if !reflect.DeepEqual(first.Results, run(t, c, Methods()).Results) {
		t.Error("two runs differ")
	}
	for k, r := range first.Results {
		if !(r.Ratio >= 1) || !Methods()[k].Ours && r.Refused > 1e-9 {
			t.Errorf("%s: ratio %g, refused %g", r.Method, r.Ratio, r.Refused)
		}
	}
}

func TestRivalsFollowTheirDescriptions(t *testing.T) {
	p := &steer.Problem{
		Rate: []float64{100}, Delay: [][]float64{{0.001, 0.5, 9}},
		Backends: []steer.Backend{{Capacity: 100}, {Capacity: 100}, {Capacity: 200}},
	}
	w := &world{ticks: slices.Repeat([]tickState{{Problem: p, measured: p.Delay}}, 2)}
	for name, c := range map[string]struct {
		start        func(*world) router
		before, want []float64
	}{
		"nearest":                     {nearest, nil, []float64{100, 0, 0}},
		"static":                      {static, nil, []float64{25, 25, 50}},
		"waterfall spills":            {waterfall(0.8), nil, []float64{80, 20, 0}},
		"waterfall overfills equally": {waterfall(0.1), nil, []float64{25, 25, 50}},
		"load-aware stays and probes": {loadAware(0.1, 5, 5), []float64{59, 50, 100}, []float64{97, 1, 2}},
		"load-aware uses headroom":    {loadAware(0.1, 5, 5), []float64{90, 70, 140}, []float64{10, 30, 60}},
		"load-aware without headroom": {loadAware(0.1, 5, 5), []float64{100, 110, 200}, []float64{25, 25, 50}},
		"the better of two":           {leastLatency(1), nil, []float64{43.75, 31.25, 25}},
	} {
		r, got := c.start(w), make([]float64, 3)
		r.observe(0, [][]float64{c.before})
		r.route(0, 100, got)
		if !floats.EqualApprox(got, c.want, 1e-6) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestARefusalCostsAsMuchAsAnOverload(t *testing.T) {
	p := &steer.Problem{Rate: []float64{20}, Delay: [][]float64{{0.5}}, Backends: []steer.Backend{{Capacity: 10, Queue: 0.005}}}
	for _, sent := range []float64{0, 20} {
		if total, refused := score(p, [][]float64{{sent}}); total != 30 || refused != 20-sent {
			t.Errorf("%g sent: total %g, refused %g", sent, total, refused)
		}
	}
}

func TestTheLargeNetworkHasAnOptimum(t *testing.T) {
	if p, err := Place(LargeCase().Network); err != nil || len(p.Locations) != 330 || len(p.Backends) != 20 {
		t.Fatal(p, err)
	}
}

func TestARunCanBeInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, Case{scenario("steady"), Cities(), 20, 1}, ours(), 2); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func sixtyLocations() *Network {
	n := LargeNetwork()
	n.Locations, n.Backends = n.Locations[:60], n.Backends[:4]
	for i := range n.Locations {
		n.Locations[i].Demand = n.Capacity() * 0.7 / 60
	}
	return n
}

func TestNodesThatShareASolutionRouteAsNodesThatEachFindIt(t *testing.T) {
	for _, name := range []string{"flash", "half-lost", "slow-link"} {
		w := newWorld(Case{scenario(name), sixtyLocations(), 30, 1}, 2, 1)
		each, shared := w.flows(w.newNodes(steer.Price, 60)), w.flows(newNodes(steer.Price)(w))
		for tick := 1; tick < len(w.ticks); tick++ {
			want, _ := each(tick)
			got, _ := shared(tick)
			for i, rate := range w.ticks[tick].Rate {
				if off := floats.Distance(got[i], want[i], 1) / rate; off > 0.02 {
					t.Fatalf("%s, tick %d, location %d: got %.0f, want %.0f", name, tick, i, got[i], want[i])
				}
			}
		}
	}
}

// Each node's planning step reads the gossip rows of all locations, so the number of steps per tick
// must not grow with the number of locations.
func TestALargeNetworkTakesAFixedNumberOfStepsEachTick(t *testing.T) {
	for name, want := range map[string]int{"flash": 1, "loss": lossyViews} {
		w := newWorld(Case{scenario(name), LargeNetwork(), 20, 1}, 2, 1)
		if r, _ := newNodes(steer.Market)(w).(*nodes); len(r.nodes) != want {
			t.Errorf("%s: %d steps, want %d", name, len(r.nodes), want)
		}
	}
}
