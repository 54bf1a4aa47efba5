package steer

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"
	"pgregory.net/rapid"
)

func viewOf(p *Problem, flow [][]float64) View {
	v := View{Backends: p.Backends}
	for i, row := range flow {
		v.Sources = append(v.Sources, Source{Rate: p.Rate[i], Load: row, Delay: p.Delay[i]})
	}
	return v
}

// fleet is a node for each source of a problem.
type fleet struct {
	*Problem
	nodes         []Node
	views         []View
	flow, allowed [][]float64
}

func newFleet(p *Problem, method Method) *fleet {
	return &fleet{Problem: p, nodes: slices.Repeat([]Node{{Method: method}}, len(p.Rate)), flow: p.ByCapacity()}
}

// tick steps every node with a view that is stale ticks old. edit may modify the view.
func (f *fleet) tick(stale int, edit func(*View)) {
	now := viewOf(f.Problem, f.flow)
	f.views = append(f.views, now)
	f.flow, f.allowed = Matrix(len(f.Rate), len(f.Backends)), nil
	for i := range f.nodes {
		v := View{Backends: f.Backends, Sources: slices.Clone(f.views[max(0, len(f.views)-1-stale)].Sources), Self: i, Stale: float64(stale)}
		v.Sources[i] = now.Sources[i]
		if edit != nil {
			edit(&v)
		}
		plan := f.nodes[i].Step(v)
		plan.Route(f.Rate[i], f.flow[i])
		f.allowed = append(f.allowed, plan.Allotment)
	}
}

func (f *fleet) fits(t *testing.T, flow [][]float64) {
	t.Helper()
	for j, load := range f.Loads(flow) {
		if u := load / f.Backends[j].Capacity; !(u <= AllowedUtilization+0.005) {
			t.Errorf("tick %d: backend %d is at %g", len(f.views), j, u)
		}
	}
}

func TestPriceDescendsWithoutDelay(t *testing.T) {
	eachProblem(t, 50, false, func(p *Problem) {
		var n Node
		n.resize(len(p.Rate), len(p.Backends))
		flow := p.ByCapacity()
		for range 30 {
			v, next := viewOf(p, flow), Matrix(len(p.Rate), len(p.Backends))
			for v.Self = range flow {
				n.cluster.read(v)
				n.plan.rank(n.cluster.backends, n.cluster.load, n.cluster.sources[n.cluster.self].Delay)
				floats.ScaleTo(n.split, 1/p.Rate[v.Self], flow[v.Self])
				n.followPrices()
				floats.ScaleTo(next[v.Self], p.Rate[v.Self], n.split)
			}
			conserved(t, p, next)
			if p.Total(next) > p.Total(flow)*(1+1e-9) {
				t.Errorf("the total rose from %g to %g", p.Total(flow), p.Total(next))
			}
			flow = next
		}
		if p.Total(flow) >= p.Total(p.ByCapacity()) {
			t.Error("the total did not fall")
		}
	})
}

func TestNodesWithLateRowsStayNearTheOptimum(t *testing.T) {
	eachProblem(t, 20, false, func(p *Problem) {
		best := optimum(t, p).Total
		for _, method := range []Method{Price, Market} {
			for _, stale := range []int{0, 2, 20} {
				f := newFleet(p, method)
				for range 20 + 5*stale {
					f.tick(stale, nil)
					f.fits(t, f.allowed)
				}
				conserved(t, p, f.flow)
				if p.Total(f.flow) > 1.03*best {
					t.Errorf("%s, %d stale: %g of the optimum", method, stale, p.Total(f.flow)/best)
				}
			}
		}
	})
}

func TestAllotmentsCoverLimitsThatTheBackendsCanCarry(t *testing.T) {
	eachProblem(t, 100, false, func(p *Problem) {
		p.Rate[0] = 0
		f, spare := newFleet(p, Price), Admissible(p.Backends)-floats.Sum(p.Rate)
		f.tick(0, func(v *View) { v.Sources[0].Limit = spare })
		f.fits(t, f.allowed)
		if floats.Sum(f.allowed[0]) < spare {
			t.Errorf("an idle source may admit %g, but send %v", spare, f.allowed[0])
		}
	})
}

func TestTooMuchTrafficIsRefusedAlsoBehindAPartition(t *testing.T) {
	eachProblem(t, 50, false, func(p *Problem) {
		f := newFleet(p, Price)
		f.tick(0, nil)
		last := viewOf(p, f.flow)
		floats.Scale(12, p.Rate)
		for range 10 {
			f.tick(0, func(v *View) {
				for i := 1 - v.Self%2; i < len(v.Sources); i += 2 {
					v.Sources[i] = last.Sources[i]
					v.Sources[i].Silent = true
				}
			})
			f.fits(t, f.flow)
		}
		f.tick(0, nil)
		f.fits(t, f.flow)
		if floats.Sum(f.Loads(f.flow)) < Admissible(p.Backends) {
			t.Errorf("after the partition the backends get only %v", f.Loads(f.flow))
		}
	})
}

func alone(stale float64) View {
	return View{
		Backends: []Backend{{Capacity: 100}, {Capacity: 100}}, Stale: stale,
		Sources: []Source{{Rate: 100, Delay: []float64{0, 0.06}}},
	}
}

func TestANodeEntersItsOwnRowWhenItsPeersDo(t *testing.T) {
	n, v := Node{Method: Market}, alone(2)
	before := n.Step(v).Split[0]
	v.Sources[0].Rate = 150
	for age := range 3 {
		if got := n.Step(v).Split[0]; (got != before) != (age == 2) {
			t.Errorf("%d ticks after the jump the split is %g; it was %g", age, got, before)
		}
	}
}

func TestPriceTakesAThirdOfAStepWithRowsTwoTicksOld(t *testing.T) {
	step := func(v View) float64 {
		var n Node
		before := n.Step(v).Split[0]
		v.Sources[0].Load = []float64{85, 15}
		return n.Step(v).Split[0] - before
	}
	if fresh, late := step(alone(0)), step(alone(2)); fresh >= 0 || math.Abs(fresh-3*late) > 1e-9 {
		t.Errorf("the split moves by %g with fresh rows and by %g with late ones", fresh, late)
	}
}

func TestWhatANodeLeavesForOthers(t *testing.T) {
	for name, c := range map[string]struct {
		peer        Source
		other, want float64
	}{
		"a peer that left":        {Source{Silent: true}, 0, 95},
		"a peer never heard":      {Source{Silent: true, Limit: 30}, 0, 65},
		"load from somebody else": {Source{Silent: true}, 20, 75},
	} {
		plan := new(Node).Step(View{Backends: []Backend{{Capacity: 100}}, Sources: []Source{{Rate: 10}, c.peer}, Other: []float64{c.other}})
		if got := plan.Allotment[0]; math.Abs(got-c.want) > 1e-6 {
			t.Errorf("%s: the allotment is %g, want %g", name, got, c.want)
		}
	}
}

func TestAnyViewGivesAUsablePlan(t *testing.T) {
	number := rapid.SampledFrom([]float64{0, -1, 1e-300, 1e-9, 0.01, 0.1, 1, 100, 1000, 1e15, 1e300, math.Inf(1), math.Inf(-1), math.NaN()})
	row := rapid.SliceOfN(number, 0, 4)
	rapid.Check(t, func(t *rapid.T) {
		n := Node{Explore: DefaultExplore}
		v := View{Backends: make([]Backend, rapid.IntRange(0, 3).Draw(t, "backends")), Sources: make([]Source, 3)}
		for tick := range 6 {
			for j := range v.Backends {
				if tick%3 == 0 {
					v.Backends[j] = Backend{number.Draw(t, "capacity"), number.Draw(t, "base"), number.Draw(t, "queue")}
				}
			}
			v.Sources[tick%3] = Source{number.Draw(t, "rate"), number.Draw(t, "limit"), row.Draw(t, "load"), row.Draw(t, "delay"), rapid.Bool().Draw(t, "silent")}
			v.Stale, v.Other = number.Draw(t, "stale"), row.Draw(t, "other")
			plan := n.Step(v)
			if !(math.Abs(floats.Sum(plan.Split)-float64(min(1, len(plan.Order)))) < 1e-9) {
				t.Fatalf("the split of %+v does not add up", plan)
			}
			for j, b := range v.Backends {
				split, allotment := plan.Split[j], plan.Allotment[j]
				down := !b.up() || !finite(at(v.Sources[0].Delay, j))
				if !(split >= 0 && allotment >= 0 && allotment <= sanitize(b.Capacity)) || down && split+allotment > 0 {
					t.Fatalf("backend %d in %+v", j, plan)
				}
			}
		}
	})
}

// stepper returns a function that steps a node while all rates vary by 10 %.
func stepper(method Method, sources, backends int) func() {
	p := generate(1, sources, backends, 0.7, false)
	usual, n, tick := slices.Clone(p.Rate), Node{Method: method}, 0
	var views []View
	for k := range 8 {
		for i := range p.Rate {
			p.Rate[i] = usual[i] * (1 + 0.1*math.Sin(float64(k*(i+1))))
		}
		s, _ := p.Optimum()
		views = append(views, viewOf(p, s.Flow))
	}
	return func() {
		n.Step(views[tick%len(views)])
		tick++
	}
}

func TestAStepAllocatesNothing(t *testing.T) {
	if got := testing.AllocsPerRun(50, stepper(Price, 22, 5)); got != 0 {
		t.Errorf("%g allocations", got)
	}
}

func BenchmarkStep(b *testing.B) {
	for _, c := range []struct {
		method            Method
		sources, backends int
	}{{Price, 22, 5}, {Market, 22, 5}, {Market, 330, 20}} {
		b.Run(fmt.Sprintf("%s/%dx%d", c.method, c.sources, c.backends), func(b *testing.B) {
			step := stepper(c.method, c.sources, c.backends)
			for b.Loop() {
				step()
			}
		})
	}
}
