package checker

import (
	"fmt"
	"math"
	"testing"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// traced returns a contention scenario, and a run with only the fields that the comparison with the
// simulator reads.
func traced(t *testing.T, topology, name string, cycles int) (scenario.Scenario, *evidence.Run) {
	t.Helper()
	s, err := scenario.Parse("trace.yaml", fmt.Appendf(nil, `
name: trace
title: made by hand
why: to be checked
topology: %s
budget: {limit: 1000/s}
trace: {name: %s, cycle: 100ms, cycles: %d}
claims: [{kind: simulated, class: confirmed, most: 4%%}]
`, topology, name, cycles))
	if err != nil {
		t.Fatal(err)
	}
	net, err := s.Net()
	if err != nil {
		t.Fatal(err)
	}
	r := healthy()
	r.Nodes = net.Names()
	r.Weights = net.Weights()
	r.Limit = 1000
	r.Series = nil
	for range r.Nodes {
		r.Series = append(r.Series, constant(50))
	}
	r.Load.Streams = make([]load.StreamReport, len(r.Nodes)*len(r.Classes))
	return s, r
}

func TestRealProcessesAreComparedWithTheSimulatedAllocation(t *testing.T) {
	s, r := traced(t, "five", "S2", 60)
	j := checker{s: s.For(evidence.Subak), r: r}
	want, err := j.simulate([]int{0})
	if err != nil || want < 0.8 || want > 1 {
		t.Fatalf("simulated %v, %v", want, err)
	}
	serve := func(part float64) {
		for i := range r.Series {
			fill(r.Series[i].Offered[0], 0, 20, 10_000)
			fill(r.Series[i].Admitted[0], 0, 20, uint32(10_000*part))
		}
	}
	for points, kept := range map[float64]bool{0.05: true, 0: true, -0.039: true, -0.041: false} {
		serve(want + points)
		if v := Check(&s, r); len(v) != 1 || v[0].Kept != kept {
			t.Errorf("%+.3f: got %+v, want kept %v", points, v, kept)
		}
	}
}

// The checker must simulate the same allocation as the evaluation report: the class-first algorithm
// with 10 % insurance (headroom), using the previous cycle's demand.
func TestTheSimulationGivesTheFiguresOfTheEvaluation(t *testing.T) {
	for name, want := range map[string]float64{"S1": 0.897, "S2": 0.861, "S3": 0.805, "S8": 0.684} {
		s, r := traced(t, "cities22", name, 600)
		j := checker{s: s.For(evidence.Subak), r: r}
		got, err := j.simulate([]int{0})
		if err != nil || math.Abs(got-want) > 0.02 {
			t.Errorf("%s: simulated %.3f, %v; want %.3f", name, got, err, want)
		}
	}
}
