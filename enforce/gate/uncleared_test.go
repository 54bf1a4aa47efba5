//go:build slow

package gate_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// visitorLimit is the limit of that name from "subak init --job edge".
func visitorLimit() policy.Limit {
	return policy.Limit{
		Name: "visitor", Per: []policy.Source{{From: policy.Host}, {From: policy.Client}}, Match: policy.Match{Cleared: new(true)},
		Default: policy.Allowed{Amounts: []policy.Amount{{Units: 10, Period: time.Second}}}, Burst: 100,
		Classes: []policy.Class{{Name: "all", Reserve: policy.Whole}},
	}
}

func TestAnOfficeBeyondItsAmountPaysAsUncleared(t *testing.T) {
	withDistantEdge(t, 1000, gate.Config{}, func(t *testing.T, e *distantEdge) {
		for i, g := range e.gates {
			took := make([]time.Duration, 12)
			var pages sync.WaitGroup
			for page := range took {
				pages.Go(func() {
					began := time.Now()
					wantServed(t, "a page", e.load(g, 30, 30, true), 30)
					took[page] = time.Since(began)
				})
				time.Sleep(time.Second)
			}
			pages.Wait()
			// Up to two round trips to the owner of the network's key, and one to that of the domain.
			if slices.Max(took) > 650*time.Millisecond {
				t.Errorf("at node %d, the pages took %v", i, took)
			}
		}
		if n := e.counts.Of("visitor")[keylimit.Refused].Load(); n > 0 {
			t.Errorf("%d requests that were served count as refused", n)
		}
		if n := e.counts.OfClass("site", "first")[keylimit.Admitted].Load(); n > 100+10*36 {
			t.Errorf("the network got %d requests of the cleared class in 36 s", n)
		}
	}, visitorLimit())
}

func TestALimitForClearedRequestsHoldsUnlessItOnlyProtectsAKeysClass(t *testing.T) {
	small, blocked := visitorLimit(), visitorLimit()
	small.Burst = 5
	small.Default.Amounts[0].Period = time.Minute
	blocked.Default = policy.Allowed{Blocked: true}
	byBudget := []gate.Rule{{Match: matchspec.Match{Cleared: new(true)}, Target: gate.Target{Budget: "origin", Class: "low"}}}
	for name, c := range map[string]struct {
		rules []gate.Rule
		limit policy.Limit
		want  int
	}{"a key's class": {nil, small, 8}, "a block": {nil, blocked, 0}, "a budget's class": {byBudget, small, 5}} {
		withDistantEdge(t, 1000, gate.Config{Wait: -1, Rules: c.rules}, func(t *testing.T, e *distantEdge) {
			wantServed(t, name, e.load(e.gates[0], 8, 1, true), c.want)
			counts := e.counts.Of("visitor")
			if got := counts[keylimit.Refused].Load() + counts[keylimit.Blocked].Load(); got != int64(8-c.want) {
				t.Errorf("%s: %d refusals are counted", name, got)
			}
		}, c.limit)
	}
}

func TestWaitsForAKeyLimitAreCountedAndTheLongOnesLogged(t *testing.T) {
	withDistantEdge(t, 5, gate.Config{}, func(t *testing.T, e *distantEdge) {
		readLog := logRefusals(t, e.log)
		wantServed(t, "a page", e.load(e.gates[0], 20, 20, false), 20)
		queued, logged := e.counts.Queued("site").Load(), int64(strings.Count(readLog(), `"waited_ms"`))
		if queued < 14 || queued >= 20 || logged < 8 || logged >= queued {
			t.Errorf("of 20 requests at 5/s, %d count as queued, and %d are logged", queued, logged)
		}
	})
}
