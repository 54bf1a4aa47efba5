package bucket

import "testing"

// prepaidOf returns a group in which every core holds leased tokens of class 0.
func prepaidOf(coarse bool) *Group { return prepay(newGroup(Config{Classes: 2, Coarse: coarse}, 0)) }

func prepay(g *Group) *Group {
	g.set(0, sharesOf(1000, 1000))
	g.leaseNow(sec, 0)
	for core := range g.shape.cores {
		g.decideOn(g.StripeOf(core, 0), sec, 0, 1)
	}
	return g
}

func TestPrepaidTokensLastUntilTheNextClockReading(t *testing.T) {
	g := prepaidOf(true)
	c := g.StripeOf(0, 0)
	for range 50 { // spend the leased tokens up to the next clock reading, and then all tokens between two clock readings
		if !c.Spend(g, sec, 1) {
			t.Fatal("the lease does not pay for a reading")
		}
		n := uint64(0)
		for want := c.lease.Load() & clocklessMax; c.spendClockless(g, 1); n++ {
			if n > want {
				t.Fatalf("%d units without a reading, %d wanted", n, want)
			}
		}
		if n > clocklessMax || c.lease.Load()&clocklessMax != 0 {
			t.Fatalf("%d units without a reading, and %d more to come", n, c.lease.Load()&clocklessMax)
		}
	}
	for _, cost := range []int64{0, -1, -1 << 63, clocklessMax + 1, 1<<63 - 1} {
		c.Spend(g, sec, 1)
		if c.spendClockless(g, cost) {
			t.Errorf("a cost of %d was prepaid", cost)
		}
	}
}

func TestNothingIsPrepaidWithoutCoarseClock(t *testing.T) {
	for _, tc := range []struct {
		name  string
		g     *Group
		class int
	}{
		{"by a precise clock", prepaidOf(false), 0},
		{"where no lease is", prepaidOf(true), 1},
		{"of no class", prepaidOf(true), 2},
		{"of a negative class", prepaidOf(true), -1},
	} {
		for range 20 {
			if tc.g.Prepaid(tc.class, 1) {
				t.Errorf("%s: admitted", tc.name)
			}
			if tc.class == 0 {
				tc.g.decide(sec, 0, 1)
			}
		}
	}
}

// If the schedule later makes a class's bucket small or empty, the bucket cannot be shrunk to allow
// for late spending. Every decision must then read the clock.
func TestNothingIsPrepaidIfALaterBucketIsTooSmall(t *testing.T) {
	for name, tc := range map[string]struct {
		then []Step
		want uint64
	}{
		"a wide bucket follows": {sharesOf(500, 500), clocklessMax},
		"a small one follows":   {sharesOf(1, 500), 0},
		"nothing follows":       {nil, 0},
	} {
		g := newGroup(Config{Classes: 2, Cores: 2, Coarse: true}, 0)
		steps := sharesOf(1000, 1000)
		steps[0].Until = 2 * sec
		g.set(0, append(steps, tc.then...))
		g.leaseNow(sec, 0)
		c := g.StripeOf(0, 0)
		g.decideOn(c, sec, 0, 1)
		if c.lease.Load()&leftMask == 0 || uint64(c.clockless.Load()) != tc.want {
			t.Errorf("%s: %d left, %d of it may be prepaid at once; want %d", name, c.lease.Load()&leftMask, c.clockless.Load(), tc.want)
		}
	}
}
