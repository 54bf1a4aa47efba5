package checker

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// sinDies takes node sin down from 6 s to 14 s. From the time taken, in seconds, node ams uses half
// of sin's base capacity.
func sinDies(taken float64, served uint32) func(*evidence.Run) {
	return func(r *evidence.Run) {
		r.Bands = append(r.Bands, band("kill", "kill", 6, 14, sin))
		fill(r.Series[sin].Up, 6, 14, 0)
		shift(r, sin, ams, 225, taken, 14)
		fill(r.Series[ams].Admitted[1], taken, 14, 55+served)
	}
}

const sinKilled = "faults: [{kind: kill, in: during, nodes: [sin]}]\n"

func TestASoftPartMustBeEnforcedInTimeAndServed(t *testing.T) {
	st, half := testScenario(t, sinKilled+claims("kind: taken-over, fault: kill, within: 4s")), config.Whole/2
	st.Budget.Takeover = &half
	for _, c := range []struct {
		taken  float64
		served uint32
		kept   bool
	}{{9, 22, true}, {10.2, 22, false}, {9, 10, false}, {9, 45, false}} {
		r := healthy()
		sinDies(c.taken, c.served)(r)
		all := Check(&st, r)
		if v := all[len(all)-1]; v.Kept != c.kept {
			t.Errorf("%+v: %+v", c, v)
		}
	}
}

func TestABaseMustComeBackAndOnlyOneMayBeMissing(t *testing.T) {
	lacks := func(node int, from, to float64) func(*evidence.Run) {
		return func(r *evidence.Run) {
			sinDies(9, 22)(r)
			fill(r.Series[node].Share, from, to, 0)
		}
	}
	returns := func(at float64, shares func(*evidence.Run)) func(*evidence.Run) {
		return func(r *evidence.Run) {
			r.Series[sin].Ceiling = slices.Clone(r.Series[sin].Share)
			fill(r.Series[sin].Ceiling, 6, at, 0)
			shares(r)
		}
	}
	back := sinKilled + claims("kind: base-back, fault: kill, within: 4s")
	short := sinKilled + claims("kind: one-short, phase: during, within: 500ms")
	trials(t, []trial{
		{"back in time", back, returns(17.5, lacks(sin, 14, 14.5)), "base back", true, "back after 3.5s"},
		{"back too late", back, returns(18.5, lacks(sin, 14, 14.5)), "base back", false, "back after 4.5s"},
		{"a gap", back, returns(17.5, lacks(sin, 17, 17.5)), "base back", false, "borrowed after 3.5s"},
		{"two missing briefly", short, lacks(iad, 7, 7.5), "one base", true, ""},
		{"two missing for long", short, lacks(iad, 7, 8), "one base", false, "except for 1s"},
	})
}
