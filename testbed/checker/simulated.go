package checker

import (
	"fmt"

	"github.com/subak-io/subak/internal/sim/evaluation"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/scenario"
)

// simulated compares the fraction of a class's demand that real nodes served with the fraction
// served by an offline run of the allocator. The offline run uses the same demand trace, and
// allocates each cycle from the previous cycle's demand. The real nodes may serve up to c.Most
// less.
func simulated(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{c.Class + " served beside the simulated allocation, one cycle late", "at most " + part(c.Most) + " of its demand less"}
	want, err := j.simulate(j.classes(c.Class))
	if err != nil {
		return stmt.untested("%v", err)
	}
	offered, admitted := j.service(nil, c.Class, j.phase(""))
	if offered == 0 {
		return stmt.untested("nothing was offered")
	}
	got := admitted / offered
	return stmt.verdict(got >= want-fraction(c.Most), "%s against %s", percent(got), percent(want))
}

// simulate returns the fraction of the classes' demand that is served if each cycle is
// allocated from the previous cycle's demand.
func (j *checker) simulate(classes []int) (float64, error) {
	if j.s.Trace == nil {
		return 0, fmt.Errorf("there is no trace")
	}
	net, err := j.s.Net()
	if err != nil {
		return 0, err
	}
	trace, err := j.s.Contention(net)
	if err != nil {
		return 0, err
	}
	// The simulation excludes its warm-up cycles from the result, so start that many cycles before
	// the run, as far back as the trace goes.
	cycles := func(yield func(demand, legit []allocator.Rate) bool) {
		for n := -evaluation.WarmupCycles; n < j.s.Trace.Cycles; n++ {
			for demand, legit := range evaluation.Cycles(trace, max(0, j.s.Trace.First+n), 1) {
				if !yield(demand, legit) {
					return
				}
			}
		}
	}
	r, err := evaluation.RunMethod(cycles, &evaluation.Method{}, new(j.spec(float64(j.r.Limit))), 1)
	var asked, served float64
	for _, k := range classes {
		asked, served = asked+r.Classes[k].Offered.Float(), served+r.Classes[k].Served.Float()
	}
	return served / asked, err
}

// spec returns the nodes' budget at a limit in requests/s, with defaults for everything that
// the scenario does not set. It includes nodes that join later.
func (j *checker) spec(limit float64) allocator.Spec {
	spec := allocator.Spec{
		Budget: micro(limit), Weights: j.r.Weights, Mode: allocator.ClassFirst,
		InsurancePPM: allocator.PPM(j.s.Budget.Insurance),
	}
	left := spec.Budget
	for k, ppm := range j.r.Reserve {
		class := allocator.ClassSpec{
			Name: j.r.Classes[k], Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole,
			Reservation: spec.Budget / allocator.Unit * allocator.Rate(ppm),
		}
		if k > 0 {
			class.Rule = allocator.MaxMin
		}
		if k == len(j.r.Reserve)-1 {
			class.Reservation = left
		}
		left -= class.Reservation
		spec.Classes = append(spec.Classes, class)
	}
	return spec
}
