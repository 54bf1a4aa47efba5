package epoch

import "testing"

func TestNoChangeTurnsOnHandoversWithAutomaticMembership(t *testing.T) {
	with := func(ppm *int64, auto *Auto) *Document {
		return &Document{Auto: auto, Budgets: []Budget{{Name: "api", TakeoverPPM: ppm}}}
	}
	zero, half, auto := new(int64), new(int64(500_000)), &Auto{}
	for name, tc := range map[string]struct {
		present     *Document
		asked       *int64
		hasTakeover bool
	}{
		"a file without nodes":     {with(nil, auto), zero, false},
		"a list becomes auto":      {with(zero, nil), zero, false},
		"a soft part is removed":   {with(half, auto), zero, false},
		"a soft part is added":     {with(nil, auto), half, true},
		"a stored 0% is unchanged": {with(zero, auto), zero, true},
	} {
		if got := with(tc.asked, auto).WithoutNewHandovers(tc.present).Budgets[0].TakeoverPPM != nil; got != tc.hasTakeover {
			t.Errorf("%s: the budget has takeover: %v", name, got)
		}
	}
}
