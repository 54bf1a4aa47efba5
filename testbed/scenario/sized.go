package scenario

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// Sized scales the scenario down for a slower machine. It keeps the given percentage of every rate
// and, in a large cluster, about that percentage of the nodes. Times and expectations are
// unchanged. 0 means full size.
func (s *Scenario) Sized(percent int) Scenario {
	out := *s
	if percent <= 0 || percent >= 100 {
		return out
	}
	scale := func(a *config.Amount) {
		a.Rate = (a.Rate*allocator.Rate(percent)/100 + allocator.Unit - 1) / allocator.Unit * allocator.Unit
	}
	scaled := func(loads []Load) []Load {
		loads = slices.Clone(loads)
		for i := range loads {
			scale(&loads[i].Rate.Amount)
		}
		return loads
	}
	out.Dropped = s.spareNodes(percent)
	scale(&out.Budget.Limit)
	out.Load = scaled(s.Load)
	out.Phases = slices.Clone(s.Phases)
	out.Faults = slices.Clone(s.Faults)
	for i := range out.Phases {
		out.Phases[i].Load = scaled(out.Phases[i].Load)
	}
	for i := range out.Faults {
		f := &out.Faults[i]
		scale(&f.Edit.Limit)
		f.Groups = slices.Clone(f.Groups)
		for g := range f.Groups {
			f.Groups[g] = without(f.Groups[g], out.Dropped)
		}
	}
	if s.Steps != nil {
		steps := *s.Steps
		scale(&steps.Rate.Amount)
		out.Steps = &steps
	}
	return out
}

// spareNodes picks the nodes to drop when the scenario is scaled down to percent. It picks evenly
// among the nodes that the scenario does not refer to by name. It drops none if the scenario has a
// demand trace, which needs all locations of its topology.
func (s *Scenario) spareNodes(percent int) (dropped []string) {
	all := s.nodes()
	if s.Trace != nil {
		return nil
	}
	spare := without(all, s.namedNodes())
	drop := min(len(spare), len(all)-max(fewNodes, len(all)*percent/100))
	for i := range drop {
		dropped = append(dropped, spare[i*len(spare)/drop])
	}
	return dropped
}

// namedNodes returns the nodes that the scenario refers to by name, and one node from each side of
// a partition.
func (s *Scenario) namedNodes() []string {
	names := slices.Concat(s.Absent, s.Cluster.NAT, s.BackendNames())
	if s.Steps != nil {
		names = append(names, s.Steps.Nodes...)
	}
	for _, p := range append([]Phase{{Load: s.Load}}, s.Phases...) {
		for _, l := range p.Load {
			names = append(names, l.Nodes...)
		}
	}
	for _, f := range s.Faults {
		names = slices.Concat(names, f.Nodes, f.From, f.To, []string{f.Via})
		for _, side := range f.resolve(nil, s.nodes(), nil).Groups {
			names = append(names, side[:min(1, len(side))]...)
		}
	}
	for _, c := range s.Expectations {
		names = append(names, c.Nodes...)
	}
	return names
}

// without returns the names that are not among others.
func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return slices.Contains(others, n) })
}
