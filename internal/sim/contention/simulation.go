package contention

import (
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

// Simulation runs a contention scenario on complete nodes in virtual time.
//
// Requests cost one unit and arrive evenly, in a group every 10 ms, the high class first. Refused
// requests are not retried. A node cannot distinguish legitimate requests of the low class from the
// flood, so it admits the same fraction of each.
//
// The network has the topology's delays, with a tenth of each delay as jitter, and loses no
// packets. All nodes start together. During the warm-up of 8 s, the demand is that of the first
// cycle and nothing is measured.
type Simulation struct {
	Scenario string // S1 to S8
	Topology topology.Topology
	Limit    int64         // requests/s
	Cycle    time.Duration // at least 10 ms
	First    int           // cycle of the trace to begin with
	Cycles   int           // at least 1
	Speedup  int           // speed-up of the trace's slow patterns; 1 for none
	Seed     uint64
	// Static cuts all network links during the warm-up, so that no node can borrow and each
	// enforces only its base share.
	Static bool

	InsurancePPM      int64 // headroom held for the high class, in ppm of its demand
	Burst, Tick, Term time.Duration
}

// DefaultSimulation returns a simulation with the same node settings as the testbed: insurance 10
// %, burst 500 ms, tick 200 ms, term 3 s.
func DefaultSimulation() Simulation {
	return Simulation{
		Cycle: 2 * time.Second, Cycles: 30, Speedup: 5, Seed: 1,
		InsurancePPM: 100_000, Burst: 500 * time.Millisecond, Tick: 200 * time.Millisecond, Term: 3 * time.Second,
	}
}

// Result is the outcome of a [Simulation]. It counts requests after the warm-up.
type Result struct {
	High, Legit, Low Served // Low includes Legit
	// Contended is the number of requests that the budget allowed in the cycles in which demand
	// reached the budget, and Used is the number admitted in those cycles. Tokens stored earlier
	// can make Used exceed Contended.
	Contended, Used float64
	// PeakPPM is the highest sum of enforced rates, in ppm of the limit.
	PeakPPM int64
	// Violation describes the first invariant check of the engine that failed, if any.
	Violation string
}

// Served counts offered and admitted requests.
type Served struct{ Offered, Admitted float64 }

func (s *Served) add(offered, admitted float64) {
	s.Offered += offered
	s.Admitted += admitted
}

// Percent is the admitted part of the offered requests, or 100 if there were none.
func (s Served) Percent() float64 {
	if s.Offered == 0 {
		return 100
	}
	return 100 * s.Admitted / s.Offered
}

// warmUp is long enough for the nodes to start, leave their start-up quarantine and run for one
// more loan term.
const warmUp = int64(8 * time.Second)

// Run runs the simulation. It returns an error only for invalid settings.
func (c Simulation) Run() (Result, error) {
	p, err := c.begin()
	if err != nil {
		return Result{}, err
	}
	for n := range c.Cycles {
		p.offer(c.First + n)
		p.RunUntil(warmUp + int64(n+1)*int64(c.Cycle))
		p.account()
	}
	return p.end(), nil
}

// Trace validates the simulation's settings, and returns its demand.
func (c Simulation) Trace() (*Trace, error) {
	trace, err := New(c.Scenario, c.Topology, c.Limit, c.Seed)
	if err != nil {
		return nil, err
	}
	return trace, errors.Join(trace.SetSpeedup(c.Speedup), c.validate())
}

// begin validates the settings, starts the nodes and runs the warm-up.
func (c Simulation) begin() (*simulationRun, error) {
	trace, err := c.Trace()
	if err != nil {
		return nil, err
	}
	p := newSimulationRun(c, trace)
	p.Start()
	p.offer(c.First)
	p.RunUntil(warmUp / 2)
	if c.Static {
		p.Net.Cut = func(int, int) bool { return true }
	}
	p.RunUntil(warmUp)
	p.count()
	return p, nil
}

func (p *simulationRun) end() Result {
	p.CheckAdmissions()
	p.result.PeakPPM = p.Budgets[0].Peak
	if err := p.Err(); err != nil {
		p.result.Violation = err.Error()
	}
	return p.result
}

func (c Simulation) validate() error {
	switch {
	case c.Cycle < requestInterval || c.Cycle > time.Hour:
		return fmt.Errorf("cycle %s: use %s to 1h", c.Cycle, requestInterval)
	case c.Cycles < 1 || c.First < 0:
		return fmt.Errorf("%d cycles from cycle %d: run at least 1, from cycle 0 or later", c.Cycles, c.First)
	case c.InsurancePPM < 0 || c.InsurancePPM > 1_000_000:
		return fmt.Errorf("insurance above 1000000 or below 0 ppm: %d", c.InsurancePPM)
	case c.Limit > 1_000_000:
		return fmt.Errorf("limit %d: use at most 1000000/s, because every request is simulated", c.Limit)
	}
	return nil
}

// requestInterval is the time between two groups of requests.
const requestInterval = 10 * time.Millisecond

// simulationRun is the state of a running [Simulation].
type simulationRun struct {
	*engine.World
	trace         *Trace
	demand, legit []allocator.Rate
	counts        []enforce.Counts
	offered       []int64 // cumulative counters as of the last call to count, by class and node
	admitted      []int64
	result        Result
	cycle         time.Duration
}

func newSimulationRun(c Simulation, trace *Trace) *simulationRun {
	n := len(c.Topology.Places)
	s := engine.DefaultSetup(c.Seed, c.Limit, engine.Matrix(n, func(i, j int) int64 { return int64(c.Topology.OneWay[i][j]) }))
	s.Weights = c.Topology.Weights()
	s.InsurancePPM = c.InsurancePPM
	s.RequestInterval = requestInterval
	s.Burst = c.Burst
	s.Tick = c.Tick
	s.Term = c.Term
	return &simulationRun{
		World: engine.New(s), trace: trace, cycle: c.Cycle,
		demand: make([]allocator.Rate, Classes*n), legit: make([]allocator.Rate, n),
		counts:  make([]enforce.Counts, Classes),
		offered: make([]int64, Classes*n), admitted: make([]int64, Classes*n),
	}
}

// offer sets the load of every host to the demand of a cycle.
func (p *simulationRun) offer(cycle int) {
	p.trace.Cycle(cycle, p.demand)
	p.trace.Legit(cycle, p.legit)
	for i, h := range p.Hosts {
		h.Feed()
		for k := range Classes {
			h.Load[0][k] = int64(p.demand[k*len(p.Hosts)+i]) / 1000
		}
	}
}

// count returns the requests offered and admitted since the previous call, by class and node.
func (p *simulationRun) count() (offered, admitted []int64) {
	n := len(p.Hosts)
	offered, admitted = make([]int64, Classes*n), make([]int64, Classes*n)
	for i, h := range p.Hosts {
		h.Feed()
		h.Budget(p.Budgets[0].Name).Limiter.Counts(p.counts)
		for k, c := range p.counts {
			cell := k*n + i
			offered[cell] = c.Offered - p.offered[cell]
			admitted[cell] = c.Admitted - p.admitted[cell]
			p.offered[cell], p.admitted[cell] = c.Offered, c.Admitted
		}
	}
	return offered, admitted
}

// account adds the finished cycle to the result.
func (p *simulationRun) account() {
	r, n := &p.result, len(p.Hosts)
	offered, admitted := p.count()
	var demand allocator.Rate
	used := 0.0
	for cell, d := range p.demand {
		demand += d
		o, a := float64(offered[cell]), float64(admitted[cell])
		used += a
		if cell < n {
			r.High.add(o, a)
			continue
		}
		r.Low.add(o, a)
		if d > 0 {
			part := float64(p.legit[cell-n]) / float64(d)
			r.Legit.add(o*part, a*part)
		}
	}
	if limit := p.Budgets[0].Limit; demand >= limit {
		r.Contended += float64(limit) / float64(allocator.Unit) * p.cycle.Seconds()
		r.Used += used
	}
}
