package steer

import (
	"math"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"
)

var down = math.Inf(1)

func wantNear(t *testing.T, what string, got, want []float64, tolerance float64) {
	t.Helper()
	if !floats.EqualApprox(got, want, tolerance) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// threeSources returns a view of lightly loaded backends. The first source has no route to the last backend.
func threeSources() View {
	v := View{Backends: []Backend{{Capacity: 100}, {Capacity: 100}, {Capacity: 100}}}
	for _, last := range []float64{down, 0.01, 0.01} {
		v.Sources = append(v.Sources, Source{Rate: 20, Load: []float64{10, 10, 0}, Delay: []float64{0.01, 0.01, last}})
	}
	return v
}

func TestTrafficAboveAnAllotmentGoesToTheCheapestBackendWithRoom(t *testing.T) {
	plan := Plan{Split: []float64{0.8, 0.2, 0}, Allotment: []float64{40, 30, 20}, Order: []int{0, 2, 1}}
	for rate, want := range map[float64][]float64{50: {40, 10, 0, 0}, 60: {40, 12, 8, 0}, 100: {40, 30, 20, 10}} {
		into := make([]float64, 3)
		refused := plan.Route(rate, into)
		wantNear(t, "routed and refused", append(into, refused), want, 1e-9)
	}
	if refused := new(Plan).Route(7, nil); refused != 7 {
		t.Errorf("without a route, %g of 7 are refused", refused)
	}
}

func TestPriceFallsBackToMarketForOneStepAfterAChange(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*View)
		want   Method
	}{
		"nothing":                       {func(*View) {}, Price},
		"a capacity changes by 5 %":     {func(v *View) { v.Backends[0].Capacity = 105 }, Price},
		"a capacity changes by 20 %":    {func(v *View) { v.Backends[0].Capacity = 120 }, Market},
		"an own route goes down":        {func(v *View) { v.Sources[0].Delay[0] = down }, Market},
		"an own route comes up":         {func(v *View) { v.Sources[0].Delay[2] = 0.01 }, Market},
		"a peer's route goes down":      {func(v *View) { v.Sources[1].Delay[2] = down }, Price},
		"a peer stops reporting":        {func(v *View) { v.Sources[1].Silent = true }, Market},
		"a peer's delays are not known": {func(v *View) { v.Sources[1].Delay = nil }, Market},
		"a backend is removed":          {func(v *View) { v.Backends = v.Backends[:2] }, Market},
	} {
		var n Node
		v := threeSources()
		n.Step(v)
		c.change(&v)
		var got []Method
		for range 2 {
			got = append(got, n.Step(v).Method)
		}
		if !slices.Equal(got, []Method{c.want, Price}) {
			t.Errorf("%s: the next steps use %v, want %v and then price", name, got, c.want)
		}
	}
}

func TestASplitThatExceedsAnAllotmentIsReplacedAtOnce(t *testing.T) {
	var n Node
	v := alone(0)
	v.Sources[0].Rate = 20
	n.Step(v)
	v.Sources[0].Rate = 150
	plan := n.Step(v)
	if sent := 150 * plan.Split[0]; plan.Method != Market || sent > plan.Allotment[0] {
		t.Errorf("method %v sends %g where %g are allowed", plan.Method, sent, plan.Allotment[0])
	}
}

func TestMoreThanFiftySourcesAlwaysUseMarket(t *testing.T) {
	for sources, want := range map[int]Method{50: Price, 51: Market} {
		var n Node
		v := View{Backends: []Backend{{Capacity: 100}}, Sources: slices.Repeat([]Source{{Rate: 1, Delay: []float64{0}}}, sources)}
		n.Step(v)
		if got := n.Step(v).Method; got != want {
			t.Errorf("%d sources use %v, want %v", sources, got, want)
		}
	}
}

func TestANodeWithoutTrafficOrDelaysStillHasASplit(t *testing.T) {
	var n Node
	v := View{Backends: []Backend{{Capacity: 100, Base: 0.5}, {Capacity: 100}}, Sources: []Source{{}}}
	for range 2 {
		wantNear(t, "the split", n.Step(v).Split, []float64{0, 1}, 1e-6)
	}
}

func TestTheSpreadCountsOnlyRoutesThatAreUsed(t *testing.T) {
	n := Node{Method: Market, Explore: DefaultExplore}
	v := View{
		Backends: []Backend{{Capacity: 100}, {Capacity: 100}, {Capacity: 100}},
		Sources:  []Source{{Rate: 50, Load: []float64{50, 0, 0}, Delay: []float64{0, 0, 1}}},
	}
	// At half load, the price is three times DefaultQueue.
	wantNear(t, "the spread", []float64{n.Step(v).Spread}, []float64{3 * DefaultQueue}, 1e-9)
}

func TestANodeUsesItsOwnDelaysWhenItsPeersDoButARouteAtOnce(t *testing.T) {
	n, v := Node{Method: Market}, alone(2)
	v.Sources[0].Delay = []float64{0.01, down}
	n.Step(v)
	v.Sources[0].Delay = []float64{0.03, 0.02}
	for _, want := range [][]float64{{0.01, 0.02}, {0.01, 0.02}, {0.03, 0.02}} {
		wantNear(t, "the costs without load", n.Step(v).Cost, want, 1e-9)
	}
}

func TestABackendIsAllottedEntirelyAmongTheSourcesThatCanReachIt(t *testing.T) {
	v, sum := threeSources(), make([]float64, 3)
	for v.Self = range v.Sources {
		floats.Add(sum, new(Node).Step(v).Allotment)
	}
	wantNear(t, "all allotments", sum, []float64{95, 95, 95}, 1e-6)
}

func TestASilentPeerKeepsItsAllotmentUntilItHasNoLimit(t *testing.T) {
	var n Node
	v := View{Backends: []Backend{{Capacity: 100}}, Sources: slices.Repeat([]Source{{Rate: 10, Delay: []float64{0}}}, 2)}
	n.Step(v)
	v.Sources[1] = Source{Silent: true, Limit: 10}
	wantNear(t, "while it has a limit", n.Step(v).Allotment, []float64{47.5}, 1e-6)
	v.Sources[1].Limit = 0
	wantNear(t, "afterwards", n.Step(v).Allotment, []float64{95}, 1e-6)
}

func TestAPeerThatNeverReportedGetsItsPartOfLimitsThatExceedTheCapacity(t *testing.T) {
	v := View{Backends: []Backend{{Capacity: 100}}, Sources: []Source{{Limit: 300}, {Silent: true, Limit: 100}}}
	wantNear(t, "the own allotment", new(Node).Step(v).Allotment, []float64{95 * 0.75}, 1e-6)
}

func TestMarketIsNearTheOptimumOneStepAfterTrafficJumps(t *testing.T) {
	eachProblem(t, 100, false, func(p *Problem) {
		p.Backends = append(p.Backends, Backend{}) // one that is down
		for i := range p.Delay {
			p.Delay[i] = append(p.Delay[i], 0)
		}
		best, usual := optimum(t, p).Total, slices.Clone(p.Rate)
		f := newFleet(p, Market)
		floats.Scale(0.01, p.Rate)
		f.flow = p.ByCapacity()
		f.tick(0, nil)
		copy(p.Rate, usual)
		f.tick(0, nil)
		conserved(t, p, f.flow)
		if got := p.Total(f.flow); !(got <= 1.03*best) {
			t.Errorf("%g of the optimum", got/best)
		}
	})
}

func TestPeerDerivesThePlanThatTheOtherNodeComputes(t *testing.T) {
	eachProblem(t, 50, false, func(p *Problem) {
		v := viewOf(p, p.ByCapacity())
		for i := range v.Sources {
			v.Sources[i].Limit = 1.05 * p.Rate[i]
		}
		v.Sources[1].Limit = 0
		first := Node{Method: Market, Explore: DefaultExplore}
		first.Step(v)
		for v.Self = range v.Sources {
			other := Node{Method: Market, Explore: DefaultExplore}
			got, want := first.Peer(v.Self, v.Sources[v.Self]), other.Step(v)
			wantNear(t, "the split", got.Split, want.Split, 1e-9)
			wantNear(t, "the allotments", got.Allotment, want.Allotment, 1e-9)
			wantNear(t, "the costs", got.Cost, want.Cost, 1e-9)
		}
	})
}

func TestPeerUsesTheNewerRateOfTheSource(t *testing.T) {
	var n Node
	v := threeSources()
	v.Sources[2].Silent = true
	n.Step(v)
	newer := v.Sources[1]
	newer.Rate = 100
	if before, after := n.Peer(1, v.Sources[1]), n.Peer(1, newer); floats.Sum(after.Allotment) <= floats.Sum(before.Allotment) {
		t.Errorf("five times the rate changes the allotments from %v to %v", before.Allotment, after.Allotment)
	}
	if plan := n.Peer(2, newer); len(plan.Order) > 0 || floats.Sum(plan.Allotment) > 0 {
		t.Errorf("a source that is silent in the view has the plan %+v", plan)
	}
}
