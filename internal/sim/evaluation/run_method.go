package evaluation

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
)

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
	// Contended sums the budget over the cycles in which demand reached it, and Idle is the unused
	// part of that sum. Unplaced is the budget assigned to no cell although the demand known to the
	// method reached the budget.
	Contended, Idle, Unplaced Total
	// LP is the range of the first class's demand that an allocation with maximum total throughput
	// can serve in the same cycles. It always uses the current cycle's demand (no lag).
	LP Range
	// Over is the maximum amount by which the targets exceeded the budget in any cycle.
	Over allocator.Rate
	// Worst is the part of the highest class's demand served in its worst cycle, in ppm.
	Worst int64
}

// WarmupCycles is the number of initial cycles excluded from the result, because a method that
// allocates by past demand has no history at the start.
const WarmupCycles = 2

// RunMethod runs one method over a trace. Targets follow the demand of the same cycle at lag 0, and
// of the previous cycle at lag 1. Other lags are an error.
func RunMethod(t Trace, m *Method, spec *allocator.Spec, lag int) (Result, error) {
	r := Result{Classes: make([]Served, len(spec.Classes)), Worst: allocator.Whole}
	if lag < 0 || lag > 1 {
		return r, fmt.Errorf("lag %d: want 0 or 1", lag)
	}
	s, err := m.start(spec)
	if err != nil {
		return r, fmt.Errorf("method %s: %w", m.Name, err)
	}
	cells, at := len(s.base), 0
	c := cycle{known: make([]allocator.Rate, cells), target: make([]allocator.Rate, cells), served: make([]allocator.Rate, cells)}
	for c.demand, c.legit = range t {
		if len(c.demand) != cells || len(c.legit) != s.nodes {
			return r, fmt.Errorf("the trace has %d cells at %d nodes, the budget %d at %d", len(c.demand), len(c.legit), cells, s.nodes)
		}
		if lag == 0 || at == 0 {
			copy(c.known, c.demand)
		}
		if err := s.share(c.target, c.known); err != nil {
			return r, fmt.Errorf("method %s, cycle %d: %w", m.Name, at, err)
		}
		s.serve(c.served, c.target, c.demand)
		if at++; at > WarmupCycles {
			r.count(&c, spec.Budget)
		}
		copy(c.known, c.demand)
	}
	return r, nil
}

// cycle holds the rates of one cycle. legit is indexed by node, and the other slices by cell.
type cycle struct {
	demand, known         []allocator.Rate // this cycle's demand, and the demand that the method sees
	legit, target, served []allocator.Rate
}

func (r *Result) count(c *cycle, budget allocator.Rate) {
	n := len(c.legit)
	r.Cycles++
	var demand, served allocator.Rate
	first := sumOf(c.demand[:n])
	for k := range r.Classes {
		d, s := sumOf(c.demand[k*n:k*n+n]), sumOf(c.served[k*n:k*n+n])
		r.Classes[k].Offered.Add(d)
		r.Classes[k].Served.Add(s)
		if k == 0 && d > 0 {
			r.Worst = min(r.Worst, muldiv(s, allocator.Whole, d))
		}
		demand, served = demand+d, served+s
	}
	r.LP.add(budget, first, demand-first)
	r.All.Offered.Add(demand)
	r.All.Served.Add(served)
	last := (len(r.Classes) - 1) * n
	for i, legit := range c.legit {
		r.Legit.Offered.Add(legit)
		if d := c.demand[last+i]; d > 0 {
			r.Legit.Served.Add(allocator.Rate(muldiv(legit, int64(c.served[last+i]), d)))
		}
	}
	targets := sumOf(c.target)
	r.Over = max(r.Over, targets-budget)
	if demand >= budget {
		r.Contended.Add(budget)
		r.Idle.Add(budget - served)
	}
	if sumOf(c.known) >= budget {
		r.Unplaced.Add(max(0, budget-targets))
	}
}
