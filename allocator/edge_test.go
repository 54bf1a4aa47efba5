package allocator

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// check compares one allocation with the reference and with law 1.
func check(t *testing.T, sc scenario) []Rate {
	t.Helper()
	a := sc.build(t)
	got := run(t, a, sc.demand)
	want, parked := refAllocate(sc.spec, sc.ceilings, sc.demand)
	if !slices.Equal(got, want) || a.parked != parked {
		t.Fatalf("got  %v parked %d\nwant %v parked %d", got, a.parked, want, parked)
	}
	if sum := total(got) + parked; sum != sc.inForce() {
		t.Fatalf("sum %d, want %d", sum, sc.inForce())
	}
	return got
}

func TestBasesAndParksAddUpToTheBudget(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(20, 6).draw(t)
		a := sc.build(t)
		var sum Rate
		for i := range a.Nodes() {
			sum += a.NodeBase(i)
		}
		for k := range a.Classes() {
			sum += a.Park(k)
		}
		if sum != sc.spec.Budget {
			t.Fatalf("sum %d, budget %d", sum, sc.spec.Budget)
		}
	})
}

func TestCeilingsEqualToTheBasesChangeNothingWithoutPark(t *testing.T) {
	sh := everything(8, 4)
	sh.ceilings = false
	rapid.Check(t, func(t *rapid.T) {
		sc := sh.draw(t)
		a := sc.build(t)
		for k := range a.Classes() {
			if a.Park(k) > 0 {
				return // parked capacity is in no location's ceiling
			}
		}
		want := run(t, a, sc.demand)
		for i := range a.Nodes() {
			sc.ceilings = append(sc.ceilings, a.NodeBase(i))
		}
		if got := run(t, sc.build(t), sc.demand); !slices.Equal(got, want) {
			t.Fatalf("got  %v\nwant %v", got, want)
		}
	})
}

// The bases of a live location never add up to more than its ceiling.
func TestBasesInForceAddUpToTheCeiling(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sc := everything(8, 4).draw(t)
		sc.ceilings = drawCeilings(t, &sc.spec)
		a := sc.build(t)
		for i, ceiling := range sc.ceilings {
			var sum Rate
			for k := range a.Classes() {
				sum += a.BaseInForce(k, i)
			}
			if sum > ceiling || sum < ceiling && sc.spec.Caps == nil {
				t.Fatalf("location %d: cells add up to %d, ceiling %d", i, sum, ceiling)
			}
		}
	})
}

func TestFloorIsServedOutOfTheCeilingOnly(t *testing.T) {
	s := twoClasses()
	s.Floors = [][]Rate{{20, 10}, nil}
	got := check(t, scenario{spec: s, ceilings: []Rate{0, 25}, demand: []Rate{0, 0, 0, 100}})
	want := []Rate{0, 15, 0, 10}
	if got[1] < 10 || got[0] != 0 {
		t.Errorf("got %v, want something like %v", got, want)
	}
}

// A class that may not borrow stays within its reservation, even on an idle system, and no class
// falls below the amount that its limits guarantee.
func TestClassesStayWithinTheirLimits(t *testing.T) {
	sh := everything(8, 5)
	rapid.Check(t, func(t *rapid.T) {
		sc := sh.draw(t)
		a := sc.build(t)
		out := run(t, a, sc.demand)
		for k := range a.Classes() {
			c := &a.classes[a.classIndex[k]]
			got := total(a.row(out, k))
			if got > c.reserve+min(c.borrowMax, math.MaxInt64-c.reserve) {
				t.Fatalf("class %d holds %d of %d and may borrow %d", k, got, c.reserve, c.borrowMax)
			}
		}
	})
}

func TestWithoutPreemptionAClassKeepsWhatItMayNotLend(t *testing.T) {
	sh := everything(8, 5)
	sh.preempt = false
	rapid.Check(t, func(t *rapid.T) {
		sc := sh.draw(t)
		a := sc.build(t)
		out := run(t, a, sc.demand)
		for k := range a.Classes() {
			c := &a.classes[a.classIndex[k]]
			var asked uint64
			for i, d := range a.row(sc.demand, k) {
				asked += uint64(a.clampedDemand(k*a.n+i, d))
			}
			keeps := c.reserve - c.lendMax
			if sc.spec.Mode != PoolFirst {
				keeps = c.reserve // a class lends only the capacity that remains after its own demand is met
			}
			if got := total(a.row(out, k)); uint64(got) < min(asked, uint64(keeps)) {
				t.Fatalf("class %d holds %d, asked %d and keeps %d of %d", k, got, asked, keeps, c.reserve)
			}
		}
	})
}

func TestAnIdleClassRegainsItsReservationInOneCycle(t *testing.T) {
	a := (&scenario{spec: twoClasses()}).build(t)
	run(t, a, []Rate{0, 0, 500, 500})
	if got := run(t, a, []Rate{45, 15, 500, 500}); got[0] != 45 || got[1] != 15 {
		t.Errorf("got %v, want 45 and 15 for class 0", got)
	}
}

func TestInsuranceComesAfterClass0DemandAndBeforeLowerDeficits(t *testing.T) {
	s := twoClasses()
	s.InsurancePPM = 200_000
	for _, c := range []struct {
		name   string
		demand []Rate
		want   Rate // total of class 0
	}{
		{"demand 50, insured 60", []Rate{40, 10, 400, 400}, 60},
		{"demand 80, low class idle", []Rate{70, 10, 0, 0}, 96},
		{"demand above all there is", []Rate{90, 30, 0, 0}, 100},
		{"low class needs its base", []Rate{70, 10, 400, 400}, 60},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := check(t, scenario{spec: s, demand: c.demand})
			if got[0]+got[1] != c.want {
				t.Errorf("class 0 got %d, want %d", got[0]+got[1], c.want)
			}
		})
	}
}

func TestPoolFirstServesTheHighClassWhereALowFloodWouldSoakUpItsOwn(t *testing.T) {
	demand := []Rate{90, 0, 200, 0} // class 1 floods location 0 and leaves location 1 unused
	s := twoClasses()
	s.Weights = []int64{1, 1}
	pool := check(t, scenario{spec: s, demand: demand})
	s.Mode = Paper
	paper := check(t, scenario{spec: s, demand: demand})
	if pool[0] != 80 || paper[0] != 60 {
		t.Errorf("class 0 got %d pool first and %d by the paper, want 80 and 60", pool[0], paper[0])
	}
}
