package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/evidence"
)

// Bin is the resolution of a run's series; phases are whole numbers of bins.
const Bin = 100 * time.Millisecond

// Seed is that of the load and of the network, unless a run is given another.
const Seed = 1

// Burst is how long a bucket may save up. A short one leaves the bound little room for a mistake.
const Burst = 500 * time.Millisecond

// tracePhase is the phase of a Trace.
const tracePhase = "trace"

// For resolves the scenario for one variant. Phases get the variant's lengths, and steps
// and traces become phases. Faults get absolute times and explicit nodes, as do loads.
// Only the variant's claims remain. For does not modify s and is idempotent.
func (s *Scenario) For(v evidence.Variant) Scenario {
	out := *s
	names := s.nodes()
	out.Phases = s.phases(v)
	for i := range out.Phases {
		out.Phases[i].Load = named(out.Phases[i].Load, without(names, s.Absent))
	}
	out.Load = named(s.Load, without(names, s.Absent))
	out.Variants = []Variant{{Name: VariantName(v)}}
	out.Faults = nil
	for _, f := range s.Faults {
		out.Faults = append(out.Faults, f.resolve(out.Phases, names, s.Absent))
	}
	out.Expectations = slices.DeleteFunc(slices.Clone(s.Expectations), func(c Expectation) bool { return c.Of() != v })
	if out.Steps != nil {
		steps := *s.Steps
		steps.Count = 0 // they are phases now
		out.Steps = &steps
	}
	return out
}

// nodes are all nodes by name; none where the topology is unknown.
func (s *Scenario) nodes() []string {
	t, err := s.Net()
	if err != nil {
		return nil
	}
	return t.Names()
}

// phases are those of a variant, with the ones that steps and traces make.
func (s *Scenario) phases(v evidence.Variant) []Phase {
	all := slices.Clone(s.Phases)
	for _, variant := range s.Variants {
		for i := range all {
			if length, ok := variant.Lengths[all[i].Name]; ok && variant.Name == VariantName(v) {
				all[i].Length = length
			}
		}
	}
	if s.Trace != nil && len(all) == 0 {
		all = append(all, Phase{Name: tracePhase, Length: s.Trace.Cycle * time.Duration(s.Trace.Cycles)})
	}
	if st := s.Steps; st != nil && len(st.Nodes) > 0 {
		for i := range st.Count {
			if st.Rest > 0 {
				all = append(all, Phase{Name: fmt.Sprintf("rest %d", i+1), Length: st.Rest})
			}
			all = append(all, Phase{
				Name: StepPhase(i), Length: st.Gap,
				Load: []Load{{Class: st.Class, Nodes: []string{st.At(i)}, Rate: st.Rate, Spread: ByWeight}},
			})
		}
	}
	return all
}

// StepPhase is the name of the phase in which step i, from 0, is offered.
func StepPhase(i int) string { return fmt.Sprintf("step %d", i+1) }

// At is the node of step i, from 0.
func (st *Steps) At(i int) string { return st.Nodes[i%len(st.Nodes)] }

// named writes out the nodes of loads.
func named(loads []Load, present []string) []Load {
	loads = slices.Clone(loads)
	for i := range loads {
		if len(loads[i].Nodes) == 0 {
			loads[i].Nodes = present
		}
	}
	return loads
}

// resolve writes out a fault's times and nodes.
func (f Fault) resolve(phases []Phase, names, absent []string) Fault {
	start, _ := between(phases, f.In)
	_, end := between(phases, cmp.Or(f.Through, f.In))
	f.At += start
	if f.For == 0 && f.Kind.lasts() {
		f.For = max(0, end-f.At)
	}
	f.In, f.Through = "", ""
	rest := without(names, slices.Concat(f.Groups...))
	if f.Kind == Partition && len(rest) > 0 {
		f.Groups = append(slices.Clone(f.Groups), rest)
	}
	standing := without(names, absent)
	if len(f.Nodes) == 0 && f.Kind.onNodes() {
		f.Nodes = standing
	}
	return f
}

// between is when a phase begins and ends; the whole run for "".
func between(phases []Phase, name string) (start, end time.Duration) {
	for _, p := range phases {
		if end += p.Length; p.Name == name {
			return end - p.Length, end
		}
	}
	return 0, end
}

// End is when a resolved fault ends by plan; for kinds that are over at once, when
// it begins.
func (f *Fault) End() time.Duration { return f.At + f.For }

// FaultNamed finds a fault.
func (s *Scenario) FaultNamed(name string) (Fault, bool) {
	i := slices.IndexFunc(s.Faults, func(f Fault) bool { return f.Name == name })
	if i < 0 {
		return Fault{}, false
	}
	return s.Faults[i], true
}

// Length is how long the load of a variant lasts.
func (s *Scenario) Length(v evidence.Variant) (sum time.Duration) {
	for _, p := range s.phases(v) {
		sum += p.Length
	}
	return sum
}

// Times to set up a run and to take it down, as planned.
const (
	startFew  = 4 * time.Second // up to fewNodes
	startMany = 10 * time.Second
	fewNodes  = 8
)

// Planned is the wall time of all variants, including the start of the nodes.
func (s *Scenario) Planned() (sum time.Duration) {
	start := startFew
	if len(s.nodes()) > fewNodes {
		start = startMany
	}
	for _, v := range s.Variants {
		sum += start + s.Length(evidence.Variant(v.Name))
	}
	return sum
}

// nearby is the delay one way between two nodes of one place.
const nearby = 250 * time.Microsecond

// Net returns the nodes and how far apart they are, Replicas of each place.
func (s *Scenario) Net() (topology.Topology, error) {
	t, err := topology.Find(s.Topology)
	if err != nil || s.Replicas <= 1 && len(s.Dropped) == 0 {
		return t, err
	}
	many := topology.Topology{Name: t.Name}
	var placeOf []int
	for copy := 1; copy <= s.Replicas; copy++ {
		for i, p := range t.Places {
			if copy > 1 {
				p.Name = fmt.Sprintf("%s%d", p.Name, copy)
			}
			if slices.Contains(s.Dropped, p.Name) {
				continue
			}
			many.Places = append(many.Places, p)
			placeOf = append(placeOf, i)
		}
	}
	for i, from := range placeOf {
		row := make([]time.Duration, len(placeOf))
		for j, to := range placeOf {
			switch {
			case i == j:
			case from == to:
				row[j] = nearby
			default:
				row[j] = t.OneWay[from][to]
			}
		}
		many.OneWay = append(many.OneWay, row)
	}
	return many, nil
}

// Present are the nodes of t that are not absent at first.
func (s *Scenario) Present(t topology.Topology) []string {
	return without(t.Names(), s.Absent)
}
