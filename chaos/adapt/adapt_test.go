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

func TestQueuesAreKeptShortAndTheBaselineDoesNotCreep(t *testing.T) {
	checkAll(t, Queueing(), expectation{used: 0.9, latency: 2, back: 15}, map[string]expectation{
		"four of twelve workers are left": {used: 0.9, latency: 2, back: 15, fifty: &expectation{used: 0.9, latency: 2.4, back: 15}}, // as the reference manual documents
	})
}

func TestACapForEachWindowIsUsed(t *testing.T) {
	t.Parallel()
	for _, s := range Windows() {
		for _, nodes := range []int{1, 3} {
			for seed := range max(*seeds, 1) {
				if r := Run(s, Subak, nodes, seed+1); r.Used < 0.85 || r.Refused > 0.3 {
					t.Errorf("%s, %d nodes, seed %d: %s", s.Name, nodes, seed+1, r.describe())
				}
			}
		}
	}
}

func TestAQuotaForEachCallerLowersNothing(t *testing.T) {
	t.Parallel()
	for _, s := range PerCaller() {
		expectation{lowered: 0.01}.check(t, s)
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
