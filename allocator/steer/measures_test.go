package steer

import (
	"math"
	"testing"
)

func TestAnIdleBackendHasItsBaseDelayAndOneThatIsDownHasNone(t *testing.T) {
	up, off := Backend{Capacity: 100, Base: 0.02}, Backend{Base: 0.02}
	for name, c := range map[string]struct{ got, want float64 }{
		"the delay when idle":       {up.Delay(0), 0.02},
		"the delay when down":       {off.Delay(10), down},
		"the price when down":       {off.Price(10), down},
		"the load when down":        {Backend{Capacity: -1}.LoadAt(1), 0},
		"a decoded route when down": {DecodeDelay(EncodeDelay(down)), down},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %g, want %g", name, c.got, c.want)
		}
	}
}

// The tests of the optimum rely on these measures.
func TestWardropAndGapMeasureTheDistanceFromTheOptimum(t *testing.T) {
	huge := Backend{Capacity: 1e12} // its price is 0
	p := &Problem{
		Rate: []float64{10, 10, 0}, Backends: []Backend{huge, huge, huge, huge},
		Delay: [][]float64{{0.2, 0.3, 0.1, down}, {0.1, 0.11, 0.2, 0.3}, {0.1, 0.1, 0.1, 0.1}},
	}
	spread, margin := p.Wardrop([][]float64{{5, 5, 0, 0}, {5, 5, 0, 0}, {0, 0, 0, 0}})
	wantNear(t, "spread and margin", []float64{spread, margin}, []float64{0.5, -0.5}, 1e-6)
	wantNear(t, "gaps", []float64{Solution{Total: 4, Bound: 3}.Gap(), Solution{Total: 4, Bound: 5}.Gap()}, []float64{0.25, 0}, 1e-9)
}

func TestClosedRoutesAndIdleSourcesGetNoTraffic(t *testing.T) {
	p := &Problem{
		Rate: []float64{8, 0}, Backends: []Backend{MM1(1e9), MM1(1e9), MM1(1e9), {}},
		Delay: Matrix(2, 4), Link: [][]float64{{9, 0, 4, 9}, {0, 0, 0, 0}},
	}
	s := optimum(t, p)
	iterated := p.ByCapacity()
	p.Iterate(iterated, p.Prices(iterated), 1)
	for name, flow := range map[string][][]float64{"Optimum": s.Flow, "Iterate": iterated} {
		wantNear(t, name, flow[0], []float64{6, 0, 2, 0}, 1e-5)
		wantNear(t, name+" for the idle source", flow[1], []float64{0, 0, 0, 0}, 0)
	}
	if cost := p.Costs(s.Flow)[0][1]; !math.IsInf(cost, 1) {
		t.Errorf("a link without capacity costs %g", cost)
	}
}
