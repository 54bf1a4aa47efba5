package central

import (
	"testing"
	"time"
)

// The tests of the scorecard, the demo and package load check the rates of lasting traffic.
func TestABucketHoldsItsPartOfTheBurst(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want int
	}{
		"a class":         {Config{Reserves: []float64{60, 40}, Burst: 2 * time.Second}, 120},
		"a tenant":        {Config{Reserves: []float64{60, 40}, Burst: time.Second, Tenants: []int{3, 0}}, 20},
		"no reserve":      {Config{Reserves: []float64{0, 40}, Burst: time.Second}, 1},
		"a large request": {Config{Reserves: []float64{2}, Burst: time.Second, Largest: 8}, 8},
	} {
		l := New(c.cfg)
		for _, now := range []time.Duration{0, time.Hour} {
			got := 0
			for l.Admit(now, 0, 0, 1) {
				got++
			}
			if got != c.want {
				t.Errorf("%s: %d requests are admitted at %s, want %d", name, got, now, c.want)
			}
		}
	}
}
