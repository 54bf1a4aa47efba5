// Package routing compares methods of splitting traffic over backends with the centrally computed
// optimum. It implements subak sim steer.
//
// Traffic is modelled as a fluid, and time passes in ticks. Every method gets the same admitted
// traffic, and plans each tick from the information available at the end of the previous one.
// Subak's methods run the real [steer.Node]; the baselines are models. Runs are deterministic.
//
// # Files
//
//   - network*.go: locations, backends and routes, built in or read from CSV files, and what-if
//     changes.
//   - scenario.go, run.go: the events that happen to a network, and the scoring of the methods.
//   - method.go, nodes.go, baselines.go: the list of methods, Subak's methods, and the baselines.
//   - placement.go, paper.go: the static optimum, and the experiment from the paper.
//   - report*.go: the checks of the expected results, and the text and HTML output.
package routing

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
)

// Tick is the length of a simulation step in seconds. It equals a node's default gossip interval.
const Tick = 0.2

// Case is a scenario on a network, run with the seeds from 1 to Seeds.
type Case struct {
	Scenario
	Network *Network `json:"-"`
	Ticks   int      `json:"ticks"`
	Seeds   int      `json:"seeds"`
}

// LargeCase returns the flash crowd scenario on a network of 330 locations and 20 backends.
func LargeCase() Case {
	return Case{Scenario{Name: "large", Title: "the flash crowds on 330 locations and 20 backends at load 0.6", event: crowds}, LargeNetwork(), 100, 1}
}

// Result holds the performance of one method in one case.
type Result struct {
	Method  string `json:"method"`
	Setting string `json:"setting,omitempty"`
	// Latency is the mean over all admitted requests, and Ratio is Latency divided by the optimum's
	// latency.
	Latency float64 `json:"latency_seconds"`
	Ratio   float64 `json:"ratio"`
	// Refused is the fraction of the admitted requests that the method assigned to no backend.
	Refused float64 `json:"refused"`
	Peak    float64 `json:"peak_utilization"`
	// Overload is the longest run of ticks with any backend above its capacity.
	Overload int `json:"overload_ticks"`
	// Latencies and Peaks are by tick, for the first seed.
	Latencies, Peaks []float64 `json:"-"`
}

// Outcome holds the results of all methods in one case.
type Outcome struct {
	Case
	// Shed is the fraction of the demand that the rate limit refused before any routing method was
	// applied.
	Shed    float64  `json:"shed"`
	Optimum Result   `json:"optimum"`
	Results []Result `json:"results"`
}

// Run runs the methods on a case. stale is the age of a gossip row, in ticks, when a node reads it.
func Run(ctx context.Context, c Case, methods []Method, stale int) (Outcome, error) {
	out := Outcome{Case: c, Optimum: Result{Method: "optimum", Ratio: 1}}
	tried := make([][]Result, len(methods))
	for k, m := range methods {
		for _, s := range m.settings {
			tried[k] = append(tried[k], Result{Method: m.Name, Setting: s.name})
		}
	}
	for seed := range c.Seeds {
		w := newWorld(c, stale, uint64(seed+1))
		out.Shed += w.shed() / float64(c.Seeds)
		var group sync.WaitGroup
		errs := make([]error, len(methods))
		for k, m := range methods {
			group.Go(func() {
				for l, s := range m.settings {
					errs[k] = cmp.Or(errs[k], tried[k][l].add(ctx, w, c.Seeds, w.flows(s.start(w))))
				}
			})
		}
		err := out.Optimum.add(ctx, w, c.Seeds, w.optimum)
		group.Wait()
		if err = cmp.Or(err, cmp.Or(errs...)); err != nil {
			return out, fmt.Errorf("scenario %s: %w", c.Name, err)
		}
	}
	for _, results := range tried {
		best := slices.MinFunc(results, func(a, b Result) int { return cmp.Compare(a.Latency, b.Latency) })
		best.Ratio = best.Latency / out.Optimum.Latency
		out.Results = append(out.Results, best)
	}
	return out, nil
}

func (w *world) shed() float64 {
	var admitted, offered float64
	for _, m := range w.ticks[w.warmUp:] {
		admitted, offered = admitted+floats.Sum(m.Rate), offered+floats.Sum(m.offered)
	}
	return 1 - admitted/offered
}

// flows is a function that returns the request rate from each location to each backend in tick t.
// It is called for every tick after the first, in order.
type flows func(t int) ([][]float64, error)

// optimum returns the optimal routing for tick t. It uses the demand of tick t itself, whereas the
// routing methods see only earlier ticks.
func (w *world) optimum(t int) ([][]float64, error) {
	if t < w.warmUp {
		return nil, nil
	}
	s, err := w.ticks[t].Optimum()
	return s.Flow, err
}

func (w *world) flows(r router) flows {
	flow := w.ticks[0].ByCapacity()
	return func(t int) ([][]float64, error) {
		r.observe(t-1, flow)
		flow = w.matrix()
		for i, rate := range w.ticks[t].Rate {
			r.route(i, rate, flow[i])
		}
		return flow, nil
	}
}

// add simulates one seed and adds its score to r. The latency and the refusals are divided by
// seeds, so that r ends up with their means over all seeds.
func (r *Result) add(ctx context.Context, w *world, seeds int, next flows) error {
	var admitted, waited, refused float64
	overload := 0
	for t := 1; t < len(w.ticks); t++ {
		flow, err := next(t)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if t < w.warmUp {
			continue
		}
		p := w.ticks[t].Problem
		total, lost := score(p, flow)
		rate, peak := floats.Sum(p.Rate), slices.Max(utilizations(p, flow))
		admitted = admitted + rate
		waited = waited + total
		refused = refused + lost
		overload++
		if peak <= 1 {
			overload = 0
		}
		r.Peak, r.Overload = max(r.Peak, peak), max(r.Overload, overload)
		if w.seed == 1 {
			r.Latencies, r.Peaks = append(r.Latencies, total/rate), append(r.Peaks, peak)
		}
	}
	r.Latency += waited / admitted / float64(seeds)
	r.Refused += refused / admitted / float64(seeds)
	return nil
}

// score returns the sum of rate times latency over all routes, and the rate of refused requests. A
// refused request is scored as a timeout at the location's slowest backend, so that no method gains
// by refusing.
func score(p *steer.Problem, flow [][]float64) (total, refused float64) {
	atBackend := backendDelays(p, flow)
	for i, row := range flow {
		slowest := 0.0
		for j, x := range row {
			if d := p.Delay[i][j]; !math.IsInf(d, 1) {
				total += x * (d + atBackend[j])
				slowest = max(slowest, d+timeout(p.Backends[j]))
			}
		}
		lost := max(0, p.Rate[i]-floats.Sum(row))
		total, refused = total+lost*slowest, refused+lost
	}
	return total, refused
}

// timeout is the time that a request spends at an overloaded backend.
func timeout(b steer.Backend) float64 { return b.Base + max(1, 200*b.Queue) }

// backendDelays returns the time that a request spends at each backend. It uses the exact queueing
// curve at every utilization, whereas the solvers approximate the curve above steer.Knee.
func backendDelays(p *steer.Problem, flow [][]float64) []float64 {
	delays := utilizations(p, flow)
	for j, u := range delays {
		b := p.Backends[j]
		delays[j] = min(timeout(b), b.Base+b.Queue*u/max(0, 1-u))
	}
	return delays
}

func utilizations(p *steer.Problem, flow [][]float64) []float64 {
	loads := p.Loads(flow)
	floats.Div(loads, capacities(p))
	return loads
}
