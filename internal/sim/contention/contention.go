// Package contention generates synthetic demand in which legitimate traffic competes with a flood,
// and runs that demand on simulated nodes.
//
// A [Scenario] (scenarios.go) is read from YAML. A [Trace] (contention.go, generate.go) gives its
// demand by cycle, place and class, and is the input of package evaluation. A [Simulation]
// (simulation.go, compare.go) offers a trace to complete nodes in virtual time, using package
// engine.
//
// # Model
//
// There are two classes. 60 % of the budget is reserved for the high class and the rest for the low
// class. The low class consists of a flood and of legitimate demand for 10 % of the budget, which
// [Trace.Legit] returns. Time is counted in cycles of any length.
//
// Demand is spread over the places by weight. For the high class and the legitimate demand, each
// place also has a fixed factor between 0.7 and 1.3, the same for all seeds, and 10 % of
// autoregressive noise (0.7 from one cycle to the next). The flood has 5 % of independent noise.
// The files in scenarios/ define S1 to S8, and [Scenario] explains their fields.
//
// # Units and invariants
//
// Demands are [allocator.Rate], micro-units/s. All arithmetic is in integers, and random numbers
// depend only on the seed, the cycle and the place. The same scenario, topology, limit and seed
// therefore give the same trace on every CPU. A demand is never negative. A trace scales with the
// limit, apart from a few micro-units of rounding. A limit is refused if the demands of a cycle
// could add up to 2^63 or more.
//
// # Concurrency
//
// A Trace is not safe for concurrent use.
package contention

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/topology"
)

// The classes in order of priority, and the high class's reservation in ppm of the budget.
const (
	High = iota
	Low
	Classes

	ReserveHighPPM = 600_000
)

// MaxLimit is the largest budget of a trace, in requests/s.
const MaxLimit = 1_000_000_000_000

// Trace generates the demand of one scenario at the places of a topology, cycle by cycle.
type Trace struct {
	scenario *Scenario
	places   []topology.Place
	limit    allocator.Rate
	seed     uint64
	speedup  int64

	mix         distribution // how legitimate demand is split
	flooded     distribution // how a flood that does not rotate is split
	floodTarget []bool       // by place: whether it is the flooded place, or in the flooded region
	crowded     []bool       // by place: whether it is in the flash crowd's region
	now         state
}

// Names returns the names of the built-in scenarios, S1 to S8.
func Names() []string {
	return []string{"S1", "S2", "S3", "S4", "S5", "S6", "S7", "S8"}
}

// Find returns a built-in scenario.
func Find(name string) (Scenario, error) {
	if slices.Contains(Names(), name) {
		return Read(name+".yaml", Source(name))
	}
	return Scenario{}, fmt.Errorf("contention scenario %q: unknown; fix: one of %s", name, strings.Join(Names(), ", "))
}

// Title returns the title of a built-in scenario, or "" for an unknown name.
func Title(name string) string {
	s, _ := Find(name)
	return s.Title
}

// New returns the trace of a built-in scenario; see [Scenario.Trace].
func New(name string, t topology.Topology, limit int64, seed uint64) (*Trace, error) {
	s, err := Find(name)
	if err != nil {
		return nil, err
	}
	return s.Trace(t, limit, seed)
}

// Trace returns the scenario's demand at the places of a topology. limit is in requests/s,
// from 1 to [MaxLimit], or less if the scenario's demand could overflow.
func (s *Scenario) Trace(t topology.Topology, limit int64, seed uint64) (*Trace, error) {
	switch most := s.maxLimit(); {
	case limit < 1 || limit > most:
		return nil, fmt.Errorf("contention scenario %s: limit %d; fix: 1 to %d requests/s", s.Name, limit, most)
	case len(t.Places) < 2:
		return nil, fmt.Errorf("contention scenario %s: %d places; fix: a topology of 2 or more", s.Name, len(t.Places))
	}
	tr := &Trace{
		scenario: s, places: t.Places, limit: allocator.Rate(limit) * allocator.Unit, seed: seed, speedup: 1,
	}
	if err := tr.locate(t); err != nil {
		return nil, fmt.Errorf("contention scenario %s: %w", s.Name, err)
	}
	tr.rewind()
	return tr, nil
}

// SetSpeedup accelerates the slow demand patterns (the flash crowd of S5 and the daily cycle of S7)
// by a factor of 1 to 50, so that a short run covers them. The other patterns keep their speed.
func (t *Trace) SetSpeedup(times int) error {
	if times < 1 || times > 50 {
		return fmt.Errorf("contention scenario %s: hastened %d times; fix: 1 to 50", t.scenario.Name, times)
	}
	t.speedup = int64(times)
	t.rewind()
	return nil
}

// Nodes returns the number of nodes, one for each place of the topology.
func (t *Trace) Nodes() int { return len(t.places) }

// Cycle writes the demands of cycle n (0 or more) to dst[class*Nodes+place]. dst must have length
// Classes*Nodes. Going back to an earlier cycle regenerates the trace from cycle 0.
func (t *Trace) Cycle(n int, dst []allocator.Rate) {
	if len(dst) != Classes*len(t.places) {
		panic(fmt.Sprintf("contention: %d demands for %d places", len(dst), len(t.places)))
	}
	t.seek(n)
	copy(dst, t.now.high)
	for i := range t.places {
		dst[len(t.places)+i] = t.now.legit[i] + t.now.flood[i]
	}
}

// Legit writes the legitimate part of the low class's demand in cycle n to dst[place]. dst must
// have length Nodes. The remaining demand of the low class is the flood.
func (t *Trace) Legit(n int, dst []allocator.Rate) {
	if len(dst) != len(t.places) {
		panic(fmt.Sprintf("contention: %d legitimate demands for %d places", len(dst), len(t.places)))
	}
	t.seek(n)
	copy(dst, t.now.legit)
}
