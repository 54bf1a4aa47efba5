package steer

import (
	"math"
	"math/rand/v2"
	"testing"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/floats/scalar"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/tier"
)

func generate(seed uint64, sources, backends int, load float64, links bool) *Problem {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &Problem{Delay: Matrix(sources, backends)}
	for range backends {
		b := Backend{Capacity: 500 + 1000*r.Float64(), Base: 0.01, Queue: 0.002 + 0.01*r.Float64()}
		if links {
			b = MM1(b.Capacity)
		}
		p.Backends = append(p.Backends, b)
	}
	for range sources {
		p.Rate = append(p.Rate, math.Exp(r.NormFloat64()))
	}
	scaleTo(load*Admissible(p.Backends)/MaxUtilization, p.Rate)
	if links {
		p.Link = Matrix(sources, backends)
	}
	for i := range sources {
		for j := range backends {
			if links {
				p.Link[i][j] = p.Rate[i] * (0.7 + 1.3*r.Float64())
			} else {
				p.Delay[i][j] = 0.002 + 0.2*r.Float64()
			}
		}
	}
	return p
}

// eachProblem checks a property on random problems with fixed seeds, of up to 12 sources and 6
// backends, at utilizations from 0.1 to 0.9.
func eachProblem(t *testing.T, count int, links bool, law func(p *Problem)) {
	t.Helper()
	if !tier.Full() {
		count /= 5
	}
	for seed := range count {
		law(generate(uint64(seed), 2+seed%11, 2+seed%5, float64(1+seed%9)/10, links))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func optimum(t *testing.T, p *Problem) Solution {
	t.Helper()
	s, err := p.Optimum()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func conserved(t *testing.T, p *Problem, flow [][]float64) {
	t.Helper()
	for i, row := range flow {
		if !scalar.EqualWithinRel(floats.Sum(row), p.Rate[i], 1e-9) || floats.Min(row) < 0 {
			t.Errorf("source %d splits %g into %v", i, p.Rate[i], row)
		}
	}
}

func TestAPriceIsTheMarginalDelayAndRisesWithLoad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := Backend{rapid.Float64Range(1, 1e6).Draw(t, "capacity"), 0.01, rapid.Float64Range(1e-4, 1).Draw(t, "queue")}
		load, h := b.Capacity*rapid.Float64Range(0.01, 2).Draw(t, "utilization"), b.Capacity*1e-6
		marginal := ((load+h)*b.Delay(load+h) - (load-h)*b.Delay(load-h)) / (2 * h)
		price := b.Price(load)
		if !scalar.EqualWithinRel(price, marginal, 1e-6) || b.Price(load+h) <= price || !scalar.EqualWithinRel(b.LoadAt(price), load, 1e-9) {
			t.Fatalf("price %g, marginal delay %g, next price %g, inverse %g", price, marginal, b.Price(load+h), b.LoadAt(price))
		}
	})
}

func TestADelaySurvivesItsEncoding(t *testing.T) {
	for d := 1e-4; d < 24; d *= 1.01 {
		if got := DecodeDelay(EncodeDelay(d)); math.Abs(got/d-1) > 0.025 {
			t.Fatalf("%g became %g", d, got)
		}
	}
	for d, want := range map[float64]uint8{-1: 0, 1e9: 254, math.Inf(1): 255, math.NaN(): 255} {
		if got := EncodeDelay(d); got != want {
			t.Errorf("%g has the code %d, want %d", d, got, want)
		}
	}
}

func TestTheOptimumOfCasesWithKnownAnswers(t *testing.T) {
	twins := []Backend{{Capacity: 100}, {Capacity: 100}}
	for name, c := range map[string]struct {
		backends          []Backend
		delay, link, want []float64
	}{
		"idle capacity goes by the square root":     {[]Backend{MM1(9), MM1(4)}, []float64{0, 0}, nil, []float64{6, 2}},
		"and so it does on links":                   {[]Backend{MM1(1e9), MM1(1e9)}, []float64{0, 0}, []float64{9, 4}, []float64{6, 2}},
		"a slow server stays idle at low load":      {[]Backend{MM1(9), MM1(4)}, []float64{0, 0}, nil, []float64{2, 0}},
		"prices of 75 and 15 ms make up for 60 ms":  {twins, []float64{0, 0.06}, nil, []float64{75, 50}},
		"a route that is down gets nothing":         {twins, []float64{math.Inf(1), 1}, nil, []float64{0, 90}},
		"a backend that is down gets nothing":       {[]Backend{{}, twins[0]}, []float64{0, 1}, nil, []float64{0, 90}},
		"too much traffic overloads twins the same": {twins, []float64{0, 0}, nil, []float64{150, 150}},
		"no traffic": {twins, []float64{0, 0}, nil, []float64{0, 0}},
	} {
		p := &Problem{Rate: []float64{floats.Sum(c.want)}, Backends: c.backends, Delay: [][]float64{c.delay}}
		if c.link != nil {
			p.Link = [][]float64{c.link}
		}
		if got := optimum(t, p).Flow[0]; !floats.EqualApprox(got, c.want, 1e-5) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAnInvalidProblemIsAnError(t *testing.T) {
	for name, spoil := range map[string]func(*Problem){
		"missing row":       func(p *Problem) { p.Delay = p.Delay[1:] },
		"short row":         func(p *Problem) { p.Delay[0] = nil },
		"NaN delay":         func(p *Problem) { p.Delay[0][0] = math.NaN() },
		"negative rate":     func(p *Problem) { p.Rate[0] = -1 },
		"NaN capacity":      func(p *Problem) { p.Backends[0].Capacity = math.NaN() },
		"negative delay":    func(p *Problem) { p.Delay[0][0] = -1 },
		"long row":          func(p *Problem) { p.Delay[0] = append(p.Delay[0], 0) },
		"missing link row":  func(p *Problem) { p.Link = [][]float64{{1, 1}} },
		"short link row":    func(p *Problem) { p.Link = [][]float64{{1, 1}, {1}} },
		"infinite capacity": func(p *Problem) { p.Backends[0].Capacity = math.Inf(1) },
		"negative base":     func(p *Problem) { p.Backends[0].Base = -1 },
		"negative queue":    func(p *Problem) { p.Backends[0].Queue = -1 },
		"all down":          func(p *Problem) { clear(p.Backends) },
	} {
		p := generate(1, 2, 2, 0.5, false)
		spoil(p)
		if _, err := p.Optimum(); err == nil || p.Validate() == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestTheCertificateCloses(t *testing.T) {
	for _, links := range []bool{false, true} {
		eachProblem(t, 200, links, func(p *Problem) {
			s := optimum(t, p)
			conserved(t, p, s.Flow)
			if spread, margin := p.Wardrop(s.Flow); s.Gap() > 1e-9 || spread > 3e-6 || margin < -3e-6 {
				t.Errorf("gap %g, spread %g, margin %g", s.Gap(), spread, margin)
			}
			if bound := max(s.Bound, p.Bound(p.Prices(p.ByCapacity()))); bound > s.Total*(1+1e-12) {
				t.Errorf("the bound %g is above the total %g", bound, s.Total)
			}
		})
	}
}

// disturbed perturbs the optimal flow slightly and runs Problem.Iterate from there. It returns the
// factor by which the distance from the optimum has changed, and the final flow.
func disturbed(p *Problem, s Solution, stale int, step float64) (float64, [][]float64) {
	flow := p.ByCapacity()
	for i, row := range flow {
		floats.Scale(0.01, row)
		floats.AddScaled(row, 0.99, s.Flow[i])
	}
	before := p.Total(flow) - s.Bound
	var prices [][]float64
	for k := range 150 {
		prices = append(prices, p.Prices(flow))
		p.Iterate(flow, prices[max(0, k-stale)], step)
	}
	return (p.Total(flow) - s.Bound) / before, flow
}

func TestTheIterationConvergesBelowTheSafeStepAndNotFarAbove(t *testing.T) {
	oscillated := false
	eachProblem(t, 30, true, func(p *Problem) {
		s := optimum(t, p)
		for _, stale := range []int{0, 2, 5} {
			safe := p.SafeStep(s.Flow, stale)
			left, flow := disturbed(p, s, stale, 0.95*safe)
			conserved(t, p, flow)
			if !(left < 1) {
				t.Errorf("%d stale: the step %g multiplied the gap by %g", stale, safe, left)
			}
			if !oscillated {
				left, _ = disturbed(p, s, stale, min(1, 4*safe))
				oscillated = left > 1
			}
		}
	})
	if !oscillated {
		t.Error("four times the safe step never oscillated")
	}
}
