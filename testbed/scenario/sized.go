package scenario

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// Sized returns the same story for a smaller machine: percent of every rate and, in a
// large cluster, about as many percent of the nodes. Times and claims stay as they are.
// 0 means the full size.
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
	out.Load, out.Phases, out.Faults = scaled(s.Load), slices.Clone(s.Phases), slices.Clone(s.Faults)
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

// spareNodes picks the nodes to drop at a size, evenly among those that the scenario does
// not name. A trace needs all places of its topology.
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

// namedNodes are the nodes that the story names, and one of each side of a partition.
func (s *Scenario) namedNodes() []string {
	names := slices.Concat(s.Absent, s.Cluster.NAT, s.BackendNames())
	if s.Cluster.Older != nil {
		names = append(names, s.Cluster.Older.Nodes...)
	}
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
