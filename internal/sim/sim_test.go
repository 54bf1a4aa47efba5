package sim

import (
	"testing"

	"pgregory.net/rapid"
)

func TestAClockNeverRunsBackAndItsWakeUpsAreExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := rapid.Int64Range(0, 1<<40).Draw(t, "now")
		c := NewClock(now, rapid.Int64Range(0, 1<<40).Draw(t, "reading"))
		last := c.At(now)
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			now += rapid.Int64Range(0, 1<<34).Draw(t, "passes")
			if c.At(now) < last {
				t.Fatalf("the clock ran back from %d to %d", last, c.At(now))
			}
			last = c.At(now)
			c.SetRate(now, rapid.Int64Range(-50_000, 50_000).Draw(t, "ppm"))
			if c.At(now) != last {
				t.Fatalf("a change of rate moved the reading from %d to %d", last, c.At(now))
			}
			target := last + rapid.Int64Range(1, 1<<33).Draw(t, "ahead")
			when := c.When(now, target)
			if c.At(when) < target || c.At(when-1) >= target {
				t.Fatalf("reads %d at %d and %d before, want to reach %d first", c.At(when), when, c.At(when-1), target)
			}
		}
	})
}

func TestRhoIsWhatEpsAllowsFor(t *testing.T) {
	for _, eps := range []int64{1001, 10_000, 50_000, 1_000_000} {
		rho := Rho(eps)
		if (1_000_000+eps)*(1_000_000-rho) < (1_000_000+rho)*1_000_000 {
			t.Errorf("eps %d ppm is too little for rho %d ppm", eps, rho)
		}
	}
}

func TestNumbersAreWithinTheirBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := NewRand(rapid.Uint64().Draw(t, "seed"))
		n := rapid.Int64Range(1, 1<<62).Draw(t, "n")
		for range 50 {
			if x := r.Int64N(n); x < 0 || x >= n {
				t.Fatalf("%d is outside [0, %d)", x, n)
			}
		}
	})
}
