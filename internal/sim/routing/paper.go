package routing

import (
	"github.com/subak-io/subak/allocator/steer"
)

const paperStep, paperIterations = 0.04, 400

// State holds the objective, utilizations, delays and marginal costs of one traffic assignment in
// the experiment of [RunPaper].
type State struct {
	Objective   float64     `json:"objective"`
	Utilization []float64   `json:"utilization"`
	Delay       []float64   `json:"delay_by_source"`
	Cost        [][]float64 `json:"marginal_cost"`
	Used        [][]bool    `json:"used"`
	// Spread and Margin measure the distance from an equilibrium: the spread of marginal costs
	// among used routes, and the extra cost of the best unused route. See [steer.Problem.Wardrop].
	Spread float64 `json:"spread"`
	Margin float64 `json:"margin"`
}

// Paper is the result of the routing experiment from the paper on which the price method is based:
// its distributed iteration, compared with the centralized optimum.
type Paper struct {
	Step     float64 `json:"step"`
	SafeStep float64 `json:"safe_step"`
	// Bound is a lower bound on the objective of any traffic assignment, obtained from the dual
	// problem.
	Bound       float64 `json:"bound"`
	Centralized State   `json:"centralized"`
	Distributed State   `json:"distributed"`
	// Iterations holds the state before the first iteration and after each one.
	Iterations []State `json:"-"`
}

// Gap returns an upper bound on the relative distance of a state's objective from the optimum.
func (p *Paper) Gap(s State) float64 { return s.Objective/p.Bound - 1 }

// RunPaper runs four sources and three servers at load 0.7, with M/M/1 routes and servers.
// The model is the paper's; the numbers are ours, and leave some routes unused.
func RunPaper() (*Paper, error) {
	p := &steer.Problem{
		Rate:     []float64{3, 5, 4, 2},
		Backends: []steer.Backend{steer.MM1(8), steer.MM1(7), steer.MM1(5)},
		Delay:    steer.Matrix(4, 3),
		Link:     [][]float64{{6, 4, 1.5}, {5, 7, 6}, {4, 6, 5}, {5, 2, 4}},
	}
	best, err := p.Optimum()
	if err != nil {
		return nil, err
	}
	flow := p.ByCapacity()
	paper := &Paper{
		Step: paperStep, SafeStep: p.SafeStep(best.Flow, 0), Bound: best.Bound,
		Centralized: stateOf(p, best.Flow), Iterations: []State{stateOf(p, flow)},
	}
	for range paperIterations {
		p.Iterate(flow, p.Prices(flow), paperStep)
		paper.Iterations = append(paper.Iterations, stateOf(p, flow))
	}
	paper.Distributed = paper.Iterations[paperIterations]
	return paper, nil
}

func stateOf(p *steer.Problem, flow [][]float64) State {
	s := State{Objective: p.Total(flow), Utilization: utilizations(p, flow), Delay: p.SourceDelays(flow), Cost: p.Costs(flow)}
	s.Spread, s.Margin = p.Wardrop(flow)
	for i, row := range flow {
		used := make([]bool, len(row))
		for j, x := range row {
			used[j] = p.Used(i, x)
		}
		s.Used = append(s.Used, used)
	}
	return s
}
