package main

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

var seeds = flag.Uint64("seeds", 0, "run every scenario with this many seeds at 1, 5 and 50 nodes; by default a subset runs once at 5 nodes")

// quick names the scenarios that run if -seeds is not given.
var quick = []string{
	"throttles at 40 %", "throttles at 40 %, with headers", "loses two thirds of its workers", "three times slower",
	"300 ms farther, no queue", "healthy", "throttles ten tenants alike", "refuses everything for a while", "a model with headers at 60 calls a minute",
	"overloaded for ten minutes", "twelve workers, slower", "from 50 ms to 60 s", "from 50 ms to 60 s, at 60 calls a minute",
	"a heavy tail", "under a millisecond, the machine stalls", "a third of the requests become slow by nature",
	"one tenant of five is refused", "throttles at 8/s, after a quiet time",
	"states one window to ten tenants", "throttles a heavy tenant and a light one alike",
}

// expectation holds the bounds that a Result must meet. A bound of 0 is not checked.
type expectation struct {
	used, refused, latency, back, lowered float64
	fifty                                 *expectation // replaces these bounds at 50 nodes
}

func (c expectation) check(t *testing.T, s Scenario) {
	sizes := []int{5}
	if *seeds > 0 && s.RestartEvery == 0 && s.Blind == 0 {
		sizes = []int{1, 5, 50}
	}
	for _, nodes := range sizes {
		if nodes == 50 && c.fifty != nil {
			c = *c.fifty
		}
		for seed := range max(*seeds, 1) {
			r := Run(s, Subak, nodes, seed+1)
			above := func(got, most float64) bool { return most > 0 && got > most }
			if r.Used < c.used || above(r.Refused, c.refused) || above(r.Latency, c.latency) || above(r.Lowered, c.lowered) ||
				s.End > s.Recovery && above(r.RecoveryTime, c.back) || r.Highest > 1 {
				t.Errorf("%s, %d nodes, seed %d: %s; want %+v", s.Name, nodes, seed+1, r.describe(), c)
			}
		}
	}
}

func (r Result) describe() string {
	return fmt.Sprintf("used %.3f, refused %.4f, latency %.2f, back %g, lowered %.4f", r.Used, r.Refused, r.Latency, r.RecoveryTime, r.Lowered)
}

func named(name string) Scenario {
	all := All()
	return all[slices.IndexFunc(all, func(s Scenario) bool { return s.Name == name })]
}

// checkAll runs each scenario and checks the result against the bounds in own[name], or against the
// default bounds usual if own has no entry.
func checkAll(t *testing.T, scenarios []Scenario, usual expectation, own map[string]expectation) {
	t.Parallel()
	for _, s := range scenarios {
		if *seeds == 0 && !slices.Contains(quick, s.Name) {
			continue
		}
		if c, ok := own[s.Name]; ok {
			c.check(t, s)
		} else {
			usual.check(t, s)
		}
	}
}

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

func TestQueuesAreKeptShortAndTheBaselineDoesNotCreep(t *testing.T) {
	checkAll(t, Queueing(), expectation{used: 0.9, latency: 2, back: 15}, map[string]expectation{
		"four of twelve workers are left": {used: 0.9, latency: 2, back: 15, fifty: &expectation{used: 0.9, latency: 2.4, back: 15}}, // as the reference manual documents
	})
}

func TestAHealthyOriginLosesUnderOnePercent(t *testing.T) {
	checkAll(t, Healthy(), expectation{lowered: 0.01}, map[string]expectation{
		"one tenant of five is refused": {lowered: 0.001},
		// The nodes lower their rate a little, until they detect that the refusals do not depend on
		// the rate.
		"one request in 20 is refused at any rate": {lowered: 0.03},
	})
}

func TestAQuotaForEachCallerLowersNothing(t *testing.T) {
	t.Parallel()
	for _, s := range PerCaller() {
		expectation{lowered: 0.01}.check(t, s)
	}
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

func TestALatencySettingFindsAQueueThatWasThereFromTheStart(t *testing.T) {
	s := usual("a standing queue", func(s *Scenario, o *Origin) {
		o.Workers = 40
		o.Backlog = 100
		s.Event = 0
	})
	s.Latency = 200 * time.Millisecond
	expectation{used: 0.9, latency: 2}.check(t, s)
}

func TestFalseFeedbackHasABoundedEffect(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, said := range map[string]adapt.Signals{
		"refuses all, for a year": {RetryAfter: year},
		"has nothing left":        {Requests: adapt.Quota{Known: true, Limit: 10, Reset: year, Fixed: true}},
		"has an empty bucket":     {Requests: adapt.Quota{Known: true, Limit: math.MaxInt64}},
		"has more than all":       {Requests: adapt.Quota{Known: true, Limit: 1, Remaining: math.MaxInt64, Reset: 1, Fixed: true}},
		"is loaded beyond all":    {Utilization: math.MaxInt64},
	} {
		s := usual(name, func(s *Scenario, o *Origin) {
			o.Feedback = &said
			s.Limit = 100
			s.Recovery = 300
			s.End = 420
			o.Refuses = func(int, *rand.Rand) bool { return strings.HasPrefix(name, "refuses") }
		})
		r := Run(s, Subak, 3, 1)
		paused := 0
		for _, second := range r.Seconds[:300] {
			if second.State.Reason == adapt.Paused {
				paused++
			}
		}
		if r.Highest > 1 || r.LongestUnder > adapt.MaxPause.Seconds()+1 || paused > 180 || r.RecoveryTime > 100 {
			t.Errorf("%s: highest factor %g, %.1f s under the minimum at once, %d s of 300 in all, back after %g s", name, r.Highest, r.LongestUnder, paused, r.RecoveryTime)
		}
	}
}
