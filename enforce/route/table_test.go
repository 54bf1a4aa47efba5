package route

import (
	"math"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func table(split, allotment []float64) *Table {
	t := NewTable([]string{"a", "b", "c"}, []float64{1, 1, 1})
	t.SetPlan(0, Plan{Split: split, Weights: split, Allotment: allotment, Order: []int{0, 2, 1}, Burst: time.Second})
	return t
}

func TestRequestsFollowTheSplitAndSpillToTheCheapest(t *testing.T) {
	for _, c := range []struct{ allotment, want []float64 }{
		{[]float64{900, 900, 900}, []float64{0, 700, 300, 0}},
		{[]float64{500, 900, 900}, []float64{0, 500, 300, 200}},
		{[]float64{100, 100, 0}, []float64{800, 100, 100, 0}},
	} {
		routes := table([]float64{0.7, 0.3, 0}, c.allotment)
		var got [4]float64 // refused, then by backend
		for ms := range int64(100_000) {
			got[1+routes.Pick(ms*1e6, "", 0)] += 0.01
		}
		for j := range got {
			if math.Abs(got[j]-c.want[j]) > 3 {
				t.Fatalf("allotments %v: rates %.0f, want %v", c.allotment, got, c.want)
			}
		}
	}
}

func TestNoBackendGetsMoreThanItsAllotmentAndBurst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		allotment := rapid.SliceOfN(rapid.Float64Range(0, 100), 3, 3).Draw(t, "allotment")
		routes := table(rapid.SliceOfN(rapid.Float64Range(0, 1), 3, 3).Draw(t, "split"), allotment)
		routes.Eject(1, "it is down")
		var now int64
		var sent [3]float64
		for range 10 {
			now += rapid.Int64Range(0, 1e9).Draw(t, "pause")
			key, failing := rapid.SampledFrom([]string{"", "k"}).Draw(t, "key"), Set(rapid.IntRange(0, 7).Draw(t, "failing"))
			for j := routes.Pick(now, key, failing); j >= 0; j = routes.Pick(now, key, failing) {
				if sent[j]++; j == 1 || failing.Has(j) || sent[j] > allotment[j]*(float64(now)/1e9+1)+slack+1e-6 {
					t.Fatalf("sent %v by %d ns", sent, now)
				}
			}
		}
	})
}

func TestStickyKeysMoveOnlyFromTheBackendThatIsLost(t *testing.T) {
	split, plenty := []float64{0.5, 0.3, 0.2}, []float64{1e9, 1e9, 1e9}
	all, without := table(split, plenty), table(split, plenty)
	without.Eject(2, "it is down")
	var got [3]float64
	for key := range 10_000 {
		before, after := all.Pick(0, strconv.Itoa(key), 0), without.Pick(0, strconv.Itoa(key), 0)
		got[before] += 1e-4
		if (before == after) == (before == 2) {
			t.Fatalf("key %d went from %d to %d", key, before, after)
		}
	}
	if math.Abs(got[0]-split[0])+math.Abs(got[1]-split[1]) > 0.02 {
		t.Errorf("keys split %.3f, want %v", got, split)
	}
}

func TestAMovedRequestCountsOnceAndEjectsNothing(t *testing.T) {
	routes, got := table([]float64{1, 0, 0}, []float64{9, 9, 9}), make([]Sample, 3)
	routes.Move(routes.Pick(0, "", 0), 1)
	routes.Collect(got)
	if got[0] != (Sample{}) || got[2].Sent != 1 {
		t.Errorf("%+v", got)
	}
}
