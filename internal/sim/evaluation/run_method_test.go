package evaluation

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/topology"
)

func cities(t testing.TB) topology.Topology {
	t.Helper()
	top, err := topology.Find("cities22")
	if err != nil {
		t.Fatal(err)
	}
	return top
}

// builtinScenario returns one of the scenarios S1 to S8.
func builtinScenario(t testing.TB, name string) *contention.Scenario {
	t.Helper()
	s, err := contention.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	return &s
}

// testCycles is long enough, even below the full tier, to reach the peak of the flash crowd.
func testCycles() int {
	if !tier.Full() {
		return 51
	}
	return 600
}

// mustRun returns the result of one method on one scenario.
func mustRun(t testing.TB, method, scenario string, lag int) Result {
	t.Helper()
	ms, err := Find([]string{method})
	if err != nil {
		t.Fatal(err)
	}
	trace, err := Contended(builtinScenario(t, scenario), cities(t), 100_000, testCycles()).Open(1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := RunMethod(trace, &ms[0], ContendedSpec(cities(t), 100_000), lag)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestNoMethodGivesMoreThanTheBudget(t *testing.T) {
	for _, m := range Methods() {
		for _, scenario := range contention.Names() {
			for lag := range 2 {
				if r := mustRun(t, m.Name, scenario, lag); r.Over > 0 {
					t.Errorf("%s on %s at lag %d: %d over the budget", m.Name, scenario, lag, r.Over)
				}
			}
		}
	}
}

func TestAnIdealSystemLeavesNothingIdleWhileDemandReachesTheBudget(t *testing.T) {
	for _, method := range []string{"paper", "pool-first", "insurance10", "protect50", "maxmin", "lp2", "oracle"} {
		for _, scenario := range contention.Names() {
			r := mustRun(t, method, scenario, 0)
			if r.Contended == (Total{}) {
				t.Fatalf("%s never reaches the budget", scenario)
			}
			if r.Unplaced != (Total{}) {
				t.Errorf("%s on %s: %.1f requests/s of the budget in no target", method, scenario, r.Unplaced.Float())
			}
		}
	}
}

// slowServe is a naive reference implementation of serving.serve that computes each cell
// separately.
func slowServe(nodes int, guard, target, demand []allocator.Rate) []allocator.Rate {
	classes := len(target) / nodes
	served := make([]allocator.Rate, len(target))
	for i := range nodes {
		for k := range classes {
			headroom := allocator.Rate(0)
			for j := range classes {
				c := j*nodes + i
				headroom += target[c] - served[c]
				if j > k { // a lower class's guaranteed rate is not available to class k
					headroom -= min(target[c], guard[c], demand[c])
				}
			}
			served[k*nodes+i] = min(headroom, demand[k*nodes+i])
		}
	}
	return served
}

func TestRevocableServiceIsWhatItsRuleSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes, classes := rapid.IntRange(1, 4).Draw(t, "nodes"), rapid.IntRange(1, 4).Draw(t, "classes")
		cells := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) allocator.Rate { return allocator.Rate(rapid.Int64Range(0, 20).Draw(t, "rate")) }), nodes*classes, nodes*classes)
		target, demand, guard := cells.Draw(t, "may"), cells.Draw(t, "demand"), cells.Draw(t, "guard")
		s := serving{nodes: nodes, guard: guard}
		got := make([]allocator.Rate, len(target))
		s.serve(got, target, demand)
		want := slowServe(nodes, guard, target, demand)
		for c := range got {
			if got[c] != want[c] {
				t.Fatalf("cell %d serves %d, want %d", c, got[c], want[c])
			}
			if got[c] < min(target[c], guard[c], demand[c]) {
				t.Fatalf("cell %d serves %d of %d, less than it is sure of", c, got[c], demand[c])
			}
		}
	})
}

func TestPartsAddUpAndAreInProportion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := rapid.SliceOfN(rapid.Int64Range(0, 1000), 1, 30).Draw(t, "weights")
		total := rapid.Int64Range(0, 1<<50).Draw(t, "total")
		parts := make([]int64, len(weights))
		apportion(parts, weights, total)
		var sum, all int64
		for i, w := range weights {
			sum += parts[i]
			all += w
		}
		if all == 0 {
			total = 0
		}
		if sum != total {
			t.Fatalf("parts add up to %d, want %d", sum, total)
		}
		for i, w := range weights {
			if all > 0 {
				if exact := muldiv(total, w, all); parts[i] < exact || parts[i] > exact+1 {
					t.Fatalf("part %d is %d, want %d or one more", i, parts[i], exact)
				}
			}
		}
	})
}

func TestMaxMinLeavesNoCellThatCouldHaveMore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 12).Draw(t, "cells")
		rates := func(least, most int64, name string) []allocator.Rate {
			return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) allocator.Rate {
				return allocator.Rate(rapid.Int64Range(least, most).Draw(t, name))
			}), n, n).Draw(t, name)
		}
		base, demand := rates(1, 1000, "base"), rates(0, 5000, "demand")
		budget := sumOf(base)
		s := &sharer{spec: allocator.Spec{Budget: budget}, base: base}
		target := make([]allocator.Rate, n)
		if err := maxmin(s, target, demand); err != nil {
			t.Fatal(err)
		}
		if sum := sumOf(target); sum != budget {
			t.Fatalf("targets add up to %d, want the budget %d", sum, budget)
		}
		// A cell whose demand is not met has the highest ratio of target to base share, apart from
		// rounding.
		for c := range target {
			for d := range target {
				if target[c] < demand[c] && target[d] > demand[d] {
					t.Fatalf("cell %d is short while cell %d has more than it asks for", c, d)
				}
				if target[c] < demand[c] && (target[c]+2)*base[d] < (target[d]-2)*base[c] {
					t.Fatalf("cell %d is short at a lower level than cell %d: %v of %v by %v", c, d, target, demand, base)
				}
			}
		}
	})
}

func TestASumOfRatesDoesNotOverflow(t *testing.T) {
	var sum, whole Total
	for range 1000 {
		sum.Add(1 << 62)
		whole.Add(1 << 62)
		whole.Add(1 << 62)
	}
	if p := sum.Percent(whole); p != 50 {
		t.Errorf("half of a large sum is %v %%", p)
	}
}
