package evaluation

import (
	"fmt"

	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/optimize/convex/lp"

	"github.com/subak-io/subak/allocator"
)

// Range is the minimum and maximum demand of the first class that an optimal solution of the
// two-class linear program (LP) can serve. All optima have the same throughput, min(budget,
// demand), and a solver may return any of them.
type Range struct{ Offered, Min, Max Total }

// add adds one cycle to the range. first is the demand of the first class, and rest the total
// demand of the other classes.
func (r *Range) add(budget, first, rest allocator.Rate) {
	r.Offered.Add(first)
	r.Min.Add(min(first, max(0, budget-rest)))
	r.Max.Add(min(budget, first))
}

// Percent returns the range as percentages of the first class's demand.
func (r *Range) Percent() (least, most float64) {
	return r.Min.Percent(r.Offered), r.Max.Percent(r.Offered)
}

// Throughput solves the maximum-throughput linear program with gonum's simplex: maximize the sum of
// x over all cells, subject to 0 <= x <= demand and sum(x) <= budget. It returns the optimal x that
// the solver finds. The floating-point result serves only as a cross-check of this package's
// closed-form solutions.
func Throughput(budget allocator.Rate, demand []allocator.Rate) ([]float64, error) {
	// The LP is in standard form, scaled to a budget of 1. Each cell has a column for x and one
	// for the slack of its demand. The last column is the slack of the budget.
	n := len(demand)
	columns := 2*n + 1
	costs := make([]float64, columns)
	a := mat.NewDense(n+1, columns, nil)
	b := make([]float64, n+1)
	scale := float64(budget)
	for c, d := range demand {
		costs[c] = -1
		a.Set(c, c, 1)
		a.Set(c, n+c, 1)
		b[c] = float64(d) / scale
		a.Set(n, c, 1)
	}
	a.Set(n, columns-1, 1)
	b[n] = 1
	// The slack variables form the initial basis, in which nothing is served.
	basis := make([]int, n+1)
	for c := range basis {
		basis[c] = n + c
	}
	_, x, err := lp.Simplex(costs, a, b, 1e-10, basis)
	if err != nil {
		return nil, fmt.Errorf("simplex over %d cells: %w", n, err)
	}
	for c := range demand {
		x[c] *= scale / float64(allocator.Unit)
	}
	return x[:n], nil
}

// VertexPercent returns the percentage of the first class's demand that is served by the solutions
// of [Throughput]. It solves one cycle of the trace in each group of the size given by every, and
// also returns the number of cycles solved.
func VertexPercent(t Trace, spec *allocator.Spec, every int) (percent float64, cycles int, err error) {
	var offered, served float64
	at := -1
	for demand := range t {
		if at++; at%every != 0 {
			continue
		}
		x, err := Throughput(spec.Budget, demand)
		if err != nil {
			return 0, cycles, fmt.Errorf("cycle %d: %w", at, err)
		}
		cycles++
		for i := range spec.Weights {
			offered += float64(demand[i]) / float64(allocator.Unit)
			served += x[i]
		}
	}
	if offered == 0 {
		return 100, cycles, nil
	}
	return 100 * served / offered, cycles, nil
}
