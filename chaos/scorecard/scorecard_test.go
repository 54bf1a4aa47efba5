package main

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

func TestTheReferenceServesWhatTheManualPromises(t *testing.T) {
	t.Parallel()
	at := func(class int, size float64) flow {
		return flow{shape: workers, class: class, size: size, nodes: []int{0}, workers: 1}
	}
	for name, c := range map[string]struct {
		fair  bool
		flows []flow
		want  []float64 // by flow, as multiples of the limit
	}{
		"a class gets its reserve":           {false, []flow{at(0, 2), at(1, 2), at(2, 2)}, []float64{0.2, 0.6, 0.2}},
		"a lone class gets the limit":        {false, []flow{at(2, 2)}, []float64{1}},
		"the highest class borrows first":    {false, []flow{at(0, 0.6), at(2, 2)}, []float64{0.6, 0.4}},
		"tenants share what a modest leaves": {true, []flow{at(1, 0.2), at(1, 2), at(1, 3)}, []float64{0.2, 0.4, 0.4}},
	} {
		site := testCase{weights: equal(1), limit: 1000, reserves: []int{20, 60, 20}, fair: c.fair, flows: c.flows}
		got := site.runCentral()
		for i, a := range site.accounts() {
			if part := float64(got[a].served) / 1000 / span.Seconds(); math.Abs(part-c.want[i]) > 0.005 {
				t.Errorf("%s: flow %d gets %.3f of the limit, want %v", name, i, part, c.want[i])
			}
		}
	}
}

func mustScore(t *testing.T, wait time.Duration, cases ...testCase) *score {
	t.Helper()
	scores, err := scoreAll(cases, wait, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	for i := range scores {
		t.Log(scores[i].details)
	}
	sum := total(scores)
	t.Logf("\n%s", sum.table())
	return sum
}

func atMost(t *testing.T, what string, got, want float64) {
	t.Helper()
	if got > want {
		t.Errorf("%s: %.2f, want at most %v", what, got, want)
	}
}

func TestNamedCasesMeetTheTargets(t *testing.T) {
	t.Parallel()
	small := slices.DeleteFunc(named(), func(c testCase) bool { return c.limit > 200 })
	for _, c := range tier.Pick(small, named(), named()) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := mustScore(t, time.Second, c)
			atMost(t, "points of service lost", s.percentile(lostWithin, 100).value, 1)
			atMost(t, "points of the limit idle", s.percentile(idle, 100).value, 10)
			atMost(t, "percent of waits in vain", s.failedPercent(), 2)
		})
	}
}

// The slice leaves out the largest clusters and limits, which take most of the time. It also leaves out
// the smallest limits, where a few requests decide a case; see docs/internals/scorecard.md.
func TestASliceOfGeneratedCasesMeetsTheTargets(t *testing.T) {
	t.Parallel()
	cases := generated(1, tier.Pick[uint64](10, 200, 200))
	cases = slices.DeleteFunc(cases, func(c testCase) bool { return len(c.weights) > 7 || c.limit > 1000 || c.limit < 100 })
	s := mustScore(t, time.Second, cases...)
	atMost(t, "points of service lost, p95", s.percentile(lostWithin, 95).value, 1)
	atMost(t, "points of the limit idle, median", s.percentile(idle, 50).value, 3)
	atMost(t, "points of the limit idle, p95", s.percentile(idle, 95).value, 10)
	atMost(t, "percent of waits in vain", s.failedPercent(), 2)
}

// Clients that wait for each response would otherwise be slowed to the limit, and never be refused.
func TestALastingFloodIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	for _, f := range []flow{
		{shape: steady, size: 2, nodes: []int{0}},
		{shape: steady, size: 2, nodes: []int{0, 1, 2}},
		{shape: workers, size: 10, nodes: []int{0}, workers: 1},
		{shape: workers, size: 10, nodes: []int{0}, workers: 64},
	} {
		c := testCase{name: "flood", seed: 1, weights: equal(3), far: true, limit: 200, reserves: []int{100}, flows: []flow{f}}
		if s := mustScore(t, time.Second, c); s.waited > 0 {
			t.Errorf("%s: %d requests waited after the first %s", f, s.waited, lead)
		}
	}
}
