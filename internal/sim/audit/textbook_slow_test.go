//go:build slow && !race

package audit

import (
	"math"
	"testing"
)

func TestEverySchemeHasItsKnownGain(t *testing.T) {
	known := map[string]float64{
		"fixed window: many-keys":                10,
		"fixed window: window-edges":             2,
		"sliding counter: many-keys":             10,
		"sliding counter: window-edges":          1.95,
		"sliding log: many-keys":                 10,
		"sliding log: window-edges":              1,
		"token bucket: many-keys":                10,
		"token bucket: saved-burst":              1.95, // 1 + burst/(rate*window), minus the token that arrives at the window's end
		"concurrency cap: many-keys":             4,
		"fair queueing by key: many-keys":        50.0 / 14,
		"concave quota: many-keys":               3,
		"fair queueing by tenant: many-keys":     1,
		"shuffle sharding: many-keys":            3.2,
		"self-declared priority: false-priority": 2,
		"self-declared priority: all-lie":        280.0 / 460,
		"operator's priority: false-priority":    1,
		"DRF, divisible: padded-cost":            1,
		"DRF, divisible: many-keys":              1.475,
		"DRF, whole tasks: padded-cost":          2,
		"posted price: many-keys":                1,
		"posted price, free tier: many-keys":     1.82,
		"VCG auction: many-keys":                 2,
	}
	// The gain over clients that back off has no closed form. An independent simulation gave 10.2
	// and 55.4, and the result varies by 5 % between seeds.
	ranges := map[string][2]float64{
		"shared window, 1 rival: impatient-repeats":  {9.7, 10.7},
		"shared window, 9 rivals: impatient-repeats": {52.6, 58.2},
	}
	for name, gain := range known {
		ranges[name] = [2]float64{0.99 * gain, 1.01 * gain}
	}
	for _, r := range RunTextbook(1) {
		name := r.Scheme + ": " + r.Strategy
		if want := ranges[name]; r.Gain < want[0] || r.Gain > want[1] || math.IsNaN(r.Gain) {
			t.Errorf("%s gains %.3f, want %.3f", name, r.Gain, want)
		}
		delete(ranges, name)
	}
	if len(ranges) > 0 {
		t.Errorf("not run: %v", ranges)
	}
}
