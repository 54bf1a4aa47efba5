package allocator

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// keepingReserves lists the modes for which law 11 holds.
var keepingReserves = []Mode{ClassFirst, Paper}

// This is the guarantee as docs/reference/guarantees.md states it: "The class's demand is served up
// to its reserve. Only preempts and credits can take capacity from a reserve, and never the part
// set by protect." It uses only the specification, the demand and the targets.
func TestLaw11AClassIsServedUpToItsReserve(t *testing.T) {
	sh := everything(12, 5)
	sh.modes = keepingReserves
	sh.cells = false
	sh.ceilings = false
	rapid.Check(t, func(t *rapid.T) {
		sh.preempt = rapid.Bool().Draw(t, "preemption")
		sc := sh.draw(t)
		a := sc.build(t)
		var credits []Rate
		if rapid.Bool().Draw(t, "credits") {
			for range sc.spec.Classes {
				credits = append(credits, magnitude(t, sc.spec.Budget, "lent")-magnitude(t, sc.spec.Budget, "borrowed"))
			}
		}
		if err := a.SetCredits(credits); err != nil {
			t.Fatal(err)
		}
		target, n := run(t, a, sc.demand), len(sc.spec.Weights)
		for k, class := range sc.spec.Classes {
			var asked, served Rate
			for c := k * n; c < (k+1)*n; c++ {
				asked, served = asked+sc.demand[c], served+min(target[c], sc.demand[c])
			}
			guaranteed := class.Reservation
			if sh.preempt || credits != nil {
				guaranteed = partOf(guaranteed, class.Protect, guaranteed)
			}
			if served < min(asked, guaranteed) {
				t.Fatalf("class %d asked for %d and was served %d, but is guaranteed %d", k, asked, served, guaranteed)
			}
		}
	})
}

// A class's target is of use only if the node lets the class spend it. Tokens in another class's
// bucket count only if that class lends and this class borrows.
func TestARevocableSplitLeavesEachClassItsTargetWithinReach(t *testing.T) {
	sh := everything(6, 4)
	sh.modes = keepingReserves
	rapid.Check(t, func(t *rapid.T) {
		sc := sh.draw(t)
		for k := range sc.spec.Classes {
			c := &sc.spec.Classes[k]
			c.Lend = rapid.SampledFrom([]PPM{0, Whole}).Draw(t, "lend")
			c.Borrow = rapid.SampledFrom([]PPM{0, Unlimited}).Draw(t, "borrow")
		}
		a := sc.build(t)
		target := run(t, a, sc.demand)
		node := rapid.IntRange(0, a.n-1).Draw(t, "node")
		own, got := make([]Rate, a.k), make([]Rate, a.k)
		for k := range own {
			own[k] = target[k*a.n+node]
		}
		a.SplitRevocable(got, total(own), node, target)
		for k, c := range sc.spec.Classes {
			if got[k] > own[k] && c.Lend == 0 || got[k] < own[k] && c.Borrow == 0 {
				t.Fatalf("class %d (lend %d, borrow %d): targets %v are split into %v", k, c.Lend, c.Borrow, own, got)
			}
		}
	})
}

func TestClassFirstWithTwoClassesIsThePapersAlgorithm(t *testing.T) {
	sh := everything(12, 2)
	sh.modes, sh.insurance = []Mode{ClassFirst}, false
	rapid.Check(t, func(t *rapid.T) {
		sc := sh.draw(t)
		got := run(t, sc.build(t), sc.demand)
		sc.spec.Mode = Paper
		if want := run(t, sc.build(t), sc.demand); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestTheModesDivideTheSameDemand(t *testing.T) {
	demand := []Rate{300, 0, 300, 0, 0, 20} // three classes at two locations
	for _, c := range []struct {
		name string
		mode Mode
		want []Rate
	}{
		{"class first: the last class keeps what it needs, and the first gets the rest", ClassFirst, []Rate{60, 0, 20, 0, 0, 20}},
		{"paper: the rest is divided between two classes", Paper, []Rate{45, 0, 35, 0, 0, 20}},
		{"pool first: the first class takes all base that is unused locally", PoolFirst, []Rate{70, 0, 10, 0, 0, 20}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := Spec{Budget: 100, Mode: c.mode, Weights: []int64{1, 1}}
			for _, reserve := range []Rate{30, 20, 50} {
				s.Classes = append(s.Classes, ClassSpec{Reservation: reserve, Lend: Whole, Borrow: Unlimited})
			}
			if got := check(t, scenario{spec: s, demand: demand}); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
