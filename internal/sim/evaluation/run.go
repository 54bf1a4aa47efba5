package evaluation

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim"
)

// Case is a scenario or a user's trace, together with its budget.
type Case struct {
	Name, Title string
	Spec        *allocator.Spec
	// Open returns the trace for a seed, from its beginning; many may be open at once.
	Open func(seed uint64) (Trace, error)
}

// Plan describes an evaluation: every combination of case, method, lag and seed.
type Plan struct {
	Cases   []Case
	Methods []Method
	Lags    []int
	Seeds   []uint64
	// Workers is the number of concurrent simulations, at least 1.
	Workers int
	// Progress, if set, is called after each simulation.
	Progress func(done, all int)
}

// Row has the results for one case, method and lag.
type Row struct {
	Case, Method string
	Lag          int
	Results      []Result // by seed
}

// Figures summarizes one value of the results over all seeds.
func (r *Row) Figures(of func(*Result) float64) Figures {
	return Summarize(len(r.Results), func(n int) float64 { return of(&r.Results[n]) })
}

// Summarize returns the mean, minimum and maximum of n values.
func Summarize(n int, of func(int) float64) Figures {
	f := Figures{Min: math.Inf(1), Max: math.Inf(-1)}
	for i := range n {
		x := of(i)
		f.Mean += x / float64(n)
		f.Min, f.Max = min(f.Min, x), max(f.Max, x)
	}
	return f
}

// Figures are a mean, a minimum and a maximum.
type Figures struct {
	Mean float64 `json:"mean"`
	Min  float64 `json:"least"`
	Max  float64 `json:"most"`
}

// High returns the percentage served of the first class's demand. Legit does so for the last
// class's legitimate demand, and AllServed for all demand. Idle returns the percentage of the
// budget left unused while demand reached the budget.
func High(r *Result) float64      { return r.Classes[0].Percent() }
func Legit(r *Result) float64     { return r.Legit.Percent() }
func AllServed(r *Result) float64 { return r.All.Percent() }
func Idle(r *Result) float64      { return r.ofContended(r.Idle) }

func (r *Result) ofContended(part Total) float64 {
	if r.Contended == (Total{}) {
		return 0
	}
	return part.Percent(r.Contended)
}

// Unplaced returns the percentage of the budget assigned to no target although the known demand
// reached the budget. Worst returns the percentage of the first class's demand served in its
// worst cycle.
func Unplaced(r *Result) float64 { return r.ofContended(r.Unplaced) }
func Worst(r *Result) float64    { return float64(r.Worst) / 10_000 }

// Run runs every combination in a plan and stops at the first error. Rows are ordered by case,
// method and lag, whatever the number of workers.
func Run(ctx context.Context, p *Plan) ([]Row, error) {
	if len(p.Cases) == 0 || len(p.Methods) == 0 || len(p.Lags) == 0 || len(p.Seeds) == 0 {
		return nil, errors.New("nothing to run: a plan needs cases, methods, lags and seeds")
	}
	rows := make([]Row, 0, len(p.Cases)*len(p.Methods)*len(p.Lags))
	for i := range p.Cases {
		for _, m := range p.Methods {
			for _, lag := range p.Lags {
				rows = append(rows, Row{p.Cases[i].Name, m.Name, lag, make([]Result, len(p.Seeds))})
			}
		}
	}
	each := len(p.Methods) * len(p.Lags)
	err := sim.Parallel(ctx, p.Workers, len(rows)*len(p.Seeds), p.Progress, func(at int) error {
		row, seed := at/len(p.Seeds), at%len(p.Seeds)
		c := &p.Cases[row/each]
		trace, err := c.Open(p.Seeds[seed])
		if err == nil {
			rows[row].Results[seed], err = RunMethod(trace, &p.Methods[row%each/len(p.Lags)], c.Spec, rows[row].Lag)
		}
		if err != nil {
			return fmt.Errorf("%s, seed %d: %w", c.Name, p.Seeds[seed], err)
		}
		return nil
	})
	return rows, err
}
