package main

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/engine"
)

func TestTheFarthestRoundTripIs280Milliseconds(t *testing.T) {
	if longest := engine.LongestRoundTrip(delays(labNodes)); longest.Round(time.Millisecond) != 280*time.Millisecond {
		t.Errorf("%s", longest)
	}
}

func TestAMissedGoalIsPrintedAndOnlyARegressionFails(t *testing.T) {
	for name, c := range map[string]struct {
		value       float64
		goal, bound threshold
		verdict     string
		fails       bool
	}{
		"at the goal":            {4, atMost(4), atMost(6), "at most 4: met", false},
		"at the bound":           {6, atMost(4), atMost(6), "at most 4: NOT MET", false},
		"above the bound":        {7, atMost(4), atMost(6), "at most 4: NOT MET", true},
		"at a lower bound":       {2, atLeast(4), atLeast(2), "at least 4: NOT MET", false},
		"a bound above the goal": {5, atLeast(4), atLeast(6), "at least 4: met", true},
		"no goal":                {7, threshold{}, atMost(6), "", true},
		"not a number":           {math.NaN(), atMost(4), atMost(6), "at most 4: NOT MET", true},
	} {
		f := figure{name, "%.0f", c.value, c.goal, c.bound}
		if got := f.verdict(); got != c.verdict {
			t.Errorf("%s: got %q, want %q", name, got, c.verdict)
		}
		if err := regressions([]figure{f}); (err != nil) != c.fails {
			t.Errorf("%s: got the error %v, want one: %v", name, err, c.fails)
		}
	}
}

func TestASmallClusterStaysWithinItsBandwidth(t *testing.T) {
	_, figures := scale(scaleCase{nodes: 5, floods: 1, quietBound: 1.5, reactionBound: 1000})
	if err := regressions(figures); err != nil {
		t.Error(err)
	}
}

func TestARequestInTheLabCostsOneUnit(t *testing.T) {
	l := newLab(1, 0, 0.8)
	if got := l.Hosts[0].Budget(l.Budgets[0].Name).LargestCost(); got != 1 {
		t.Errorf("the buckets are sized for requests of %d units, want 1", got)
	}
}

func TestADemandStepOverCitiesIsServedWithinTwoRoundTrips(t *testing.T) {
	l := newLab(1, 0, 0.8)
	l.Run(2 * time.Second)
	l.set(7, l.load[7]+1.5)
	want := l.ideal()[7] / 100 * 99
	if took, ok := l.reached(time.Second, func() bool { return l.enforced(7) >= want }); !ok || took > 2*engine.LongestRoundTrip(l.Setup.Delay) {
		t.Errorf("served after %s (ever: %v)", took, ok)
	}
}
