package evaluation

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
)

// Trace is the demand of every cycle.
type Trace interface {
	// Nodes and Classes are the size of a cycle's demand.
	Nodes() int
	Classes() int
	// Next writes the next cycle's demand to demand[class*Nodes+node], and the last class's
	// legitimate demand to legit[node], in micro-units per second. It returns false after the
	// last cycle or with an error.
	Next(demand, legit []allocator.Rate) (bool, error)
}

// Served is the offered demand and the part of it that was served.
type Served struct{ Offered, Served Total }

// Percent returns the percentage of the offered demand that was served.
func (s *Served) Percent() float64 { return s.Served.Percent(s.Offered) }

// Result is the outcome of one method on one trace.
type Result struct {
	Cycles  int
	Classes []Served // in order of priority
	Legit   Served   // the legitimate part of the last class
	All     Served
	// Contended sums the budget over the cycles in which demand reached it, and Idle is the
	// unused part of that sum. Unplaced is the budget assigned to no target although the demand
	// known to the sharer reached the budget.
	Contended, Idle, Unplaced Total
	ContendedCycles           int
	// LP is the range of the two-class LP in the same cycles; its optima know each
	// cycle's demand.
	LP Range
	// Over is the most by which targets exceeded the budget in any cycle.
	Over allocator.Rate
	// Worst is the part of the highest class's demand served in its worst cycle, in ppm.
	Worst int64
}

// Uncounted is the number of initial cycles left out of the result, because a lag needs earlier
// cycles.
const Uncounted = 2

// Play runs one method over a trace. Targets follow the demand of the same cycle at lag 0, and
// of the previous cycle at lag 1. Other lags are an error.
func Play(t Trace, m *Method, spec *allocator.Spec, lag int) (Result, error) {
	p, err := newPlayer(t, m, spec, lag)
	if err != nil {
		return Result{}, err
	}
	for {
		ok, err := t.Next(p.demand, p.legit)
		if err != nil || !ok {
			return p.result, err
		}
		if err := p.cycle(); err != nil {
			return p.result, fmt.Errorf("method %s, cycle %d: %w", m.Name, p.at, err)
		}
		p.at++
	}
}

type player struct {
	result        Result
	spec          *allocator.Spec
	sharer        Sharer
	serving       serving
	lag, at       int
	demand, known []allocator.Rate // this cycle's demand, and the demand that the sharer sees
	legit         []allocator.Rate
	target        []allocator.Rate
	served        []allocator.Rate
}

func newPlayer(t Trace, m *Method, spec *allocator.Spec, lag int) (*player, error) {
	nodes, classes := t.Nodes(), t.Classes()
	if nodes != len(spec.Weights) || classes != len(spec.Classes) {
		return nil, fmt.Errorf("the trace has %d nodes and %d classes, the budget %d and %d", nodes, classes, len(spec.Weights), len(spec.Classes))
	}
	if lag < 0 || lag > 1 {
		return nil, fmt.Errorf("lag %d: want 0 or 1", lag)
	}
	sharer, guard, err := m.start(spec)
	if err != nil {
		return nil, fmt.Errorf("method %s: %w", m.Name, err)
	}
	cells := nodes * classes
	return &player{
		result: Result{Classes: make([]Served, classes), Worst: allocator.Whole},
		spec:   spec, sharer: sharer, serving: serving{nodes: nodes, guard: guard}, lag: lag,
		demand: make([]allocator.Rate, cells), known: make([]allocator.Rate, cells), legit: make([]allocator.Rate, nodes),
		target: make([]allocator.Rate, cells), served: make([]allocator.Rate, cells),
	}, nil
}

func (p *player) cycle() error {
	if p.lag == 0 || p.at == 0 {
		copy(p.known, p.demand)
	}
	if err := p.sharer.Share(p.target, p.known); err != nil {
		return err
	}
	p.serving.serve(p.served, p.target, p.demand)
	if p.at >= Uncounted {
		p.count()
	}
	copy(p.known, p.demand)
	return nil
}

func sumOf(rates []allocator.Rate) (sum allocator.Rate) {
	for _, r := range rates {
		sum += r
	}
	return sum
}

func (p *player) count() {
	r, n := &p.result, p.serving.nodes
	r.Cycles++
	var demand, served allocator.Rate
	first := sumOf(p.demand[:n])
	for k := range r.Classes {
		d, s := sumOf(p.demand[k*n:k*n+n]), sumOf(p.served[k*n:k*n+n])
		r.Classes[k].Offered.Add(d)
		r.Classes[k].Served.Add(s)
		if k == 0 && d > 0 {
			r.Worst = min(r.Worst, muldiv(s, allocator.Whole, d))
		}
		demand, served = demand+d, served+s
	}
	r.LP.add(p.spec.Budget, first, demand-first)
	r.All.Offered.Add(demand)
	r.All.Served.Add(served)
	last := (len(r.Classes) - 1) * n
	for i, legit := range p.legit {
		r.Legit.Offered.Add(legit)
		if d := p.demand[last+i]; d > 0 {
			r.Legit.Served.Add(allocator.Rate(muldiv(legit, int64(p.served[last+i]), d)))
		}
	}
	targets := sumOf(p.target)
	r.Over = max(r.Over, targets-p.spec.Budget)
	if demand >= p.spec.Budget {
		r.ContendedCycles++
		r.Contended.Add(p.spec.Budget)
		r.Idle.Add(p.spec.Budget - served)
	}
	if sumOf(p.known) >= p.spec.Budget {
		r.Unplaced.Add(max(0, p.spec.Budget-targets))
	}
}
