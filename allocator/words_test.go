package allocator

import (
	"strings"
	"testing"
)

func TestWordsNameEachRuleThatChangedTheTarget(t *testing.T) {
	for name, c := range map[string]struct {
		explanation Explanation
		want        string
	}{
		"a floor":        {explained(t, func(s *Spec) { s.Floors = [][]Rate{{20 * Unit, 0}, nil} }, 5, 0, 0, 0), "It asked for 5/s; its floor raised that to 20/s."},
		"a cap":          {explained(t, func(s *Spec) { s.Caps = [][]Rate{{20 * Unit, -1}, nil} }, 50, 0, 0, 0), "It asked for 50/s; its cap cut that to 20/s."},
		"insurance":      {explained(t, func(s *Spec) { s.InsurancePPM = Whole / 2 }, 10, 30, 20, 20), "Insurance added 5/s above its demand."},
		"its source":     {explained(t, func(s *Spec) { s.InsurancePPM = Whole / 2 }, 0, 30, 20, 20), "15/s went to the insurance of its class."},
		"preemption":     {Explanation{Base: 4 * Unit, Kept: Unit, Taken: 3 * Unit}, "preemption by a higher class took 3/s that it needed."},
		"a later reason": {Explanation{Reason: Repaying + 1}, "unknown reason 7."},
	} {
		if got := strings.Join(c.explanation.Words(nil), " "); !strings.Contains(got, c.want) {
			t.Errorf("%s: %q is missing in %q", name, c.want, got)
		}
	}
}

func TestWordsRoundRatesOfOneUnitAndMore(t *testing.T) {
	for rate, want := range map[Rate]string{123_456: "0.123456/s", 1_236_000: "1.24/s", 12_360_000: "12.4/s", 1_234_600_000: "1235/s"} {
		if got := (Explanation{Demand: rate, Asked: rate}).Words(nil)[0]; got != "It asked for "+want+"." {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
