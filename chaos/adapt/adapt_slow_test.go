//go:build slow

package main

import (
	"math"
	"slices"
	"testing"
)

// The targets for real processes are these. With a throttling origin, 95 % of its capacity is used
// and at most 3 % of requests are refused (0.5 % with rate limit headers). With a queueing origin,
// 90 % is used at no more than twice the unloaded latency. Recovery takes at most 15 s. The bounds
// in this simulation are tighter, to leave real processes a margin.
func TestTheComparedScenariosLeaveAMargin(t *testing.T) {
	checkAll(t, Compared(), expectation{used: 0.94, latency: 1.8, back: 13}, map[string]expectation{
		"throttles at 40 %":               {used: 0.98, refused: 0.015, back: 13},
		"throttles at 40 %, with headers": {used: 0.98, refused: 0.002, back: 13},
		"300 ms farther, no queue":        {lowered: 0.01},
		"healthy":                         {lowered: 1e-9}, // nodes never lower their rate to probe a healthy origin
	})
}

func TestThrottlingIsFollowed(t *testing.T) {
	thin := expectation{used: 0.95, refused: 0.03, back: 15, fifty: &expectation{used: 0.95, refused: 0.04, back: 16}} // each of 50 nodes sees only 2 requests/s
	checkAll(t, Throttling(), expectation{used: 0.95, refused: 0.03, back: 15}, map[string]expectation{
		// These scenarios miss the usual bounds, as the reference manual documents.
		"throttles at 80/s, traffic is uneven":         thin,
		"throttles, a fifth of the limit is asked for": thin,
		"a short queue, then 503":                      {used: 0.92, refused: 0.03, back: 15},
		"throttles at 8/s, after a quiet time":         {used: 0.8, refused: 0.1, back: 35, fifty: &expectation{used: 0.6, refused: 0.22}},
		"refuses everything for a while":               {back: 15},
		"a model at 600 calls a minute":                {used: 0.95, refused: 0.08},
		"throttles, in a partition":                    {used: 0.95, refused: 0.05, back: 15},
	})
}

func TestRateLimitHeadersAvoidRefusals(t *testing.T) {
	checkAll(t, Stating(), expectation{used: 0.95, refused: 0.005, back: 15}, nil)
}

func TestAHealthyOriginLosesUnderOnePercent(t *testing.T) {
	checkAll(t, Healthy(), expectation{lowered: 0.01}, map[string]expectation{
		"one tenant of five is refused": {lowered: 0.001},
		// The nodes lower their rate a little, until they detect that the refusals do not depend on
		// the rate.
		"one request in 20 is refused at any rate": {lowered: 0.03},
	})
}

func TestFiftyNodesMatchOneNodeAndBeatIndependentRules(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"throttles at 40 %", "loses two thirds of its workers"} {
		s := named(name)
		s.Event = 5
		s.Recovery = 45
		s.End = 45
		one, fifty := Run(s, Subak, 1, 1), Run(s, Subak, 50, 1)
		if math.Abs(one.Used-fifty.Used) > 0.05 || math.Abs(one.Refused-fifty.Refused) > 0.01 || fifty.FactorSpread > 0.03 {
			t.Errorf("%s: one node %s; fifty %s, %.3f apart", name, one.describe(), fifty.describe(), fifty.FactorSpread)
		}
		for _, rule := range []Rule{Fixed, AIMD, Envoy, AWS} {
			// Each competing rule must be clearly worse in utilization, refusals or latency.
			if r := Run(s, rule, 50, 1); r.Used > fifty.Used-0.03 && r.Refused < fifty.Refused+0.02 && r.Latency < 1.25*fifty.Latency {
				t.Errorf("%s: %s has %s, and Subak %s", name, rule, r.describe(), fifty.describe())
			}
		}
	}
}

// The test averages several runs. In a single run, the nodes lower their rate to probe the origin
// only a few times, and the timing of those probes affects the median latency more than the number
// of nodes does.
func TestFiftyNodesKeepTheLatencyOfOne(t *testing.T) {
	t.Parallel()
	runs := max(*seeds*3, 2)
	for _, name := range []string{"loses two thirds of its workers", "three times slower"} {
		var one, fifty float64
		for seed := range runs {
			one, fifty = one+Run(named(name), Subak, 1, seed+1).Latency, fifty+Run(named(name), Subak, 50, seed+1).Latency
		}
		if math.Abs(fifty/one-1) > 0.05 {
			t.Errorf("%s: %.2f times the unloaded latency at one node, and %.2f at fifty", name, one/float64(runs), fifty/float64(runs))
		}
	}
}

func named(name string) Scenario {
	all := All()
	return all[slices.IndexFunc(all, func(s Scenario) bool { return s.Name == name })]
}
