package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/evidence"
)

// Bin is the sampling interval of a run's time series. Phase lengths are multiples of it.
const Bin = 100 * time.Millisecond

// Seed is the default random seed for the load and the network.
const Seed = 1

// Burst is the size of the token buckets, as a duration at the limit. It is short so that the bound
// on arrivals is tight enough to expose small errors.
const Burst = 500 * time.Millisecond

// tracePhase is the name of the single phase of a scenario that replays a demand trace.
const tracePhase = "trace"

// For resolves the scenario for one variant. Phases get the variant's lengths, and steps and traces
// become phases. Faults get absolute times, and faults and loads get explicit nodes. Only the
// variant's expectations remain. For does not modify s and is idempotent.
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
		steps.Count = 0 // the steps have been converted to phases
		out.Steps = &steps
	}
	return out
}

// nodes returns the names of all nodes, or nil if the topology is unknown.
func (s *Scenario) nodes() []string {
	t, err := s.Net()
	if err != nil {
		return nil
	}
	return t.Names()
}

// phases returns the phases of a variant, including those generated from steps and traces.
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

// StepPhase returns the name of the phase for demand step i, counting from 0.
func StepPhase(i int) string { return fmt.Sprintf("step %d", i+1) }

// At returns the node that receives demand step i, counting from 0.
func (st *Steps) At(i int) string { return st.Nodes[i%len(st.Nodes)] }

// named returns a copy of loads in which empty node lists are replaced by present.
func named(loads []Load, present []string) []Load {
	loads = slices.Clone(loads)
	for i := range loads {
		if len(loads[i].Nodes) == 0 {
			loads[i].Nodes = present
		}
	}
	return loads
}

// resolve returns the fault with absolute times and explicit nodes.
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

// between returns when the named phase begins and ends, or the entire run if name is "".
func between(phases []Phase, name string) (start, end time.Duration) {
	for _, p := range phases {
		end += p.Length
		if p.Name == name {
			return end - p.Length, end
		}
	}
	return 0, end
}

// End returns the planned end of a resolved fault. For a one-off action, that is its start.
func (f *Fault) End() time.Duration { return f.At + f.For }

// FaultNamed returns the fault with the given name.
func (s *Scenario) FaultNamed(name string) (Fault, bool) {
	i := slices.IndexFunc(s.Faults, func(f Fault) bool { return f.Name == name })
	if i < 0 {
		return Fault{}, false
	}
	return s.Faults[i], true
}

// Length returns the duration of a variant's load.
func (s *Scenario) Length(v evidence.Variant) (sum time.Duration) {
	for _, p := range s.phases(v) {
		sum += p.Length
	}
	return sum
}

// Estimated times to set up and tear down a run.
const (
	startFew  = 4 * time.Second // for up to fewNodes nodes
	startMany = 10 * time.Second
	fewNodes  = 8
)

// Planned returns the estimated wall time of all variants, including the start of the nodes.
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

// nearby is the one-way delay between two nodes at the same location.
const nearby = 250 * time.Microsecond

// Net returns the scenario's nodes and the delays between them, with Replicas nodes at each
// location.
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

// Present returns the nodes of t that run from the start.
func (s *Scenario) Present(t topology.Topology) []string {
	return without(t.Names(), s.Absent)
}
