package evaluation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/contention"
)

// ProtocolRow is the result of one scenario in [RunProtocol]. Figures are percentages, summarized
// over the seeds.
type ProtocolRow struct {
	Case      string  `json:"case"`
	Title     string  `json:"title"`
	High      Figures `json:"high"`  // admitted requests of the high class
	Ideal     Figures `json:"ideal"` // like High, for a central allocator that sees the previous cycle's demand
	IdealLag0 Figures `json:"ahead"` // like High, for a central allocator that sees the current cycle's demand
	Legit     Figures `json:"legit"` // admitted legitimate requests
	// PeakPPM is the highest sum of enforced rates, in ppm of the budget.
	PeakPPM int64 `json:"peak_ppm"`
	// Violation describes the first invariant check that failed, if any.
	Violation string `json:"objection,omitempty"`
}

// ProtocolPlan lists the scenarios and seeds to run.
type ProtocolPlan struct {
	Simulation contention.Simulation // Scenario and Seed are set for each run
	Scenarios  []string
	Seeds      []uint64
	Workers    int
	Progress   func(done, all int)
}

// RunProtocol runs contention scenarios on complete simulated nodes, which share the budget by the
// gossip protocol. It compares each result with an ideal central allocator that applies the same
// rule to the demand of the previous cycle (lag 1) and of the current cycle (lag 0).
func RunProtocol(ctx context.Context, p *ProtocolPlan) ([]ProtocolRow, error) {
	type runResult struct {
		protocol   contention.Result
		lag1, lag0 Result
	}
	runs := make([]runResult, len(p.Scenarios)*len(p.Seeds))
	err := sim.Parallel(ctx, p.Workers, len(runs), p.Progress, func(at int) (err error) {
		c := p.Simulation
		c.Scenario, c.Seed = p.Scenarios[at/len(p.Seeds)], p.Seeds[at%len(p.Seeds)]
		x := &runs[at]
		if x.protocol, err = c.Run(); err == nil {
			if x.lag1, err = ideal(&c, 1); err == nil {
				x.lag0, err = ideal(&c, 0)
			}
		}
		if err != nil {
			return fmt.Errorf("%s through the protocol, seed %d: %w", c.Scenario, c.Seed, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var rows []ProtocolRow
	for i, name := range p.Scenarios {
		r := ProtocolRow{Case: name, Title: contention.Title(name)}
		of := runs[i*len(p.Seeds) : (i+1)*len(p.Seeds)]
		figures := func(f func(*runResult) float64) Figures {
			return Summarize(len(of), func(n int) float64 { return f(&of[n]) })
		}
		r.High = figures(func(x *runResult) float64 { return x.protocol.High.Percent() })
		r.Legit = figures(func(x *runResult) float64 { return x.protocol.Legit.Percent() })
		r.Ideal = figures(func(x *runResult) float64 { return High(&x.lag1) })
		r.IdealLag0 = figures(func(x *runResult) float64 { return High(&x.lag0) })
		for n := range of {
			r.PeakPPM = max(r.PeakPPM, of[n].protocol.PeakPPM)
			r.Violation = cmp.Or(r.Violation, of[n].protocol.Violation)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// ideal allocates the simulation's demand centrally by Subak's rule, after two warm-up cycles.
func ideal(c *contention.Simulation, lag int) (Result, error) {
	trace, err := c.Trace()
	if err != nil {
		return Result{}, err
	}
	ms, err := Find([]string{Product})
	if err != nil {
		return Result{}, err
	}
	spec := ContendedSpec(c.Topology, c.Limit)
	return RunMethod(Cycles(trace, max(0, c.First-WarmupCycles), c.Cycles+min(c.First, WarmupCycles)), &ms[0], spec, lag)
}
