package scenario

import (
	"fmt"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/evidence"
)

// Requests converts a rate or a percentage of the limit to requests/s.
func (s *Scenario) Requests(p config.Portion) float64 {
	if p.IsRate {
		return perSecond(p.Amount.Rate)
	}
	return s.Limit() * float64(p.Percent) / float64(config.Whole)
}

// Limit returns the budget's initial limit, in requests/s.
func (s *Scenario) Limit() float64 { return perSecond(s.Budget.Limit.Rate) }

func perSecond(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

// Every returns how long each value of [Scenario.Rates] is offered: one cycle of the trace, or 0 if
// the rates are per phase.
func (s *Scenario) Every() time.Duration {
	if s.Trace == nil {
		return 0
	}
	return s.Trace.Cycle
}

// Rates returns the offered load in requests/s, indexed as [class*nodes+node][phase]. The scenario
// must be resolved ([Scenario.For]). With a Trace, the second index is the cycle.
func (s *Scenario) Rates() ([][]float64, error) {
	t, err := s.Net()
	if err != nil {
		return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
	}
	if s.Trace != nil {
		return s.traceRates(t)
	}
	rates := make([][]float64, len(s.Budget.Classes)*len(t.Places))
	for i := range rates {
		rates[i] = make([]float64, len(s.Phases))
	}
	for p, phase := range s.Phases {
		for _, l := range slices.Concat(s.Load, phase.Load) {
			k := s.class(l.Class)
			for i, share := range s.divide(l, t) {
				rates[k*len(t.Places)+i][p] += share
			}
		}
	}
	return rates, nil
}

// Peak returns the peak total load of the subak variant, in requests/s.
func (s *Scenario) Peak() (float64, error) {
	resolved := s.For(evidence.Subak)
	rates, err := resolved.Rates()
	if err != nil {
		return 0, err
	}
	sums := make([]float64, len(rates[0]))
	for _, stream := range rates {
		floats.Add(sums, stream)
	}
	return floats.Max(sums), nil
}

// class returns the index of the named class.
func (s *Scenario) class(name string) int {
	return slices.IndexFunc(s.Budget.Classes, func(c Class) bool { return c.Name == name })
}

// divide returns each node's part of a load, in requests/s.
func (s *Scenario) divide(l Load, t topology.Topology) []float64 {
	parts, sum := make([]float64, len(t.Places)), 0.0
	for i, p := range t.Places {
		switch {
		case len(l.Nodes) > 0 && !slices.Contains(l.Nodes, p.Name):
		case len(l.Nodes) == 0 && slices.Contains(s.Absent, p.Name):
		case s.Keys != nil:
			parts[i] = s.Keys.Sums(i, len(parts))[s.Keys.Count-1]
		case l.Spread == Equally:
			parts[i] = 1
		default:
			parts[i] = float64(p.Weight)
		}
		sum += parts[i]
	}
	for i := range parts {
		parts[i] *= s.Requests(l.Rate) / sum
	}
	return parts
}

// traceRates returns the demand of a contention trace for each class, node and cycle.
func (s *Scenario) traceRates(t topology.Topology) ([][]float64, error) {
	trace, err := s.Contention(t)
	if err != nil {
		return nil, err
	}
	demand := make([]allocator.Rate, contention.Classes*len(t.Places))
	rates := make([][]float64, len(demand))
	for n := range s.Trace.Cycles {
		trace.Cycle(s.Trace.First+n, demand)
		for i, d := range demand {
			rates[i] = append(rates[i], perSecond(d))
		}
	}
	return rates, nil
}

// Contention builds the scenario's demand trace for the nodes of t.
func (s *Scenario) Contention(t topology.Topology) (*contention.Trace, error) {
	trace, err := contention.New(s.Trace.Name, t, int64(s.Limit()), Seed)
	if err != nil {
		return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
	}
	return trace, trace.SetSpeedup(max(1, s.Trace.Hasten))
}
