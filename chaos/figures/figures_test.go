package main

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/engine"
)

func TestTheFarthestRoundTripIs282Milliseconds(t *testing.T) {
	longest := time.Duration(0)
	for _, row := range delays() {
		for _, d := range row {
			longest = max(longest, 2*d)
		}
	}
	if longest.Round(time.Millisecond) != 282*time.Millisecond {
		t.Errorf("%s", longest)
	}
}

func TestASmallClusterStaysWithinItsBandwidth(t *testing.T) {
	if c := scale(5, 0, 1); !c.Kept {
		t.Errorf("%+v", c)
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
