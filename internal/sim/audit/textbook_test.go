//go:build !race

package audit

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/enforce/drf"
)

func TestFalseCostsGainOnlyWithIndivisibleTasks(t *testing.T) {
	all := RunSurveys(1)
	for i, part := range []float64{0, 0.13, 0.17} {
		s := all[i]
		want := part * float64(s.Cases)
		if deviation := math.Sqrt(want * (1 - part)); math.Abs(float64(s.Profitable)-want) > 2*deviation || s.Cases*s.Lies < 120_000 {
			t.Errorf("got %+v, want about %.0f", s, want)
		}
	}
}

// wholeMinMax is like drf.Whole for two resources of the same supply, but chooses the tenant whose dominant
// share would be lowest after receiving the request.
func wholeMinMax(all []drf.Tenant) []int64 {
	got, left := make([]int64, len(all)), [2]int64{supply, supply}
	after := func(i int) int64 { return (got[i] + 1) * slices.Max(all[i].Cost) }
	for {
		next := -1
		for i, t := range all {
			fits := t.Cost[0] <= left[0] && t.Cost[1] <= left[1]
			if fits && (next < 0 || after(i) < after(next)) {
				next = i
			}
		}
		if next < 0 {
			return got
		}
		got[next]++
		left[0], left[1] = left[0]-all[next].Cost[0], left[1]-all[next].Cost[1]
	}
}

func TestTheSurveyedRulesAreThoseOfPackageDRF(t *testing.T) {
	r, capacity := rand.New(rand.NewPCG(1, 0)), []int64{supply, supply}
	for range 500 {
		var all []drf.Tenant
		tasks, largest := randomCase(r), int64(0)
		for _, one := range tasks {
			all, largest = append(all, drf.Tenant{Cost: one[:]}), max(largest, one.dominant())
		}
		fractions, _ := drf.Divisible(capacity, all)
		greedy, _ := drf.Whole(capacity, all)
		minMax := wholeMinMax(all)
		exact, _ := fractions[0].Float64()
		if math.Abs(divisibleRule(tasks)-exact) > 1e-9 || wholeTaskRule(0)(tasks) != float64(greedy[0]) || wholeTaskRule(1)(tasks) != float64(minMax[0]) {
			t.Fatalf("%v: want %v, %d and %d", tasks, exact, greedy[0], minMax[0])
		}
		if short := exact - float64(min(greedy[0], minMax[0])); short*float64(tasks[0].dominant()) > float64(largest) {
			t.Errorf("%v: whole tasks fall short by more than the largest task", tasks)
		}
	}
}

func TestFalseNamesPayTenInsteadOfTwelve(t *testing.T) {
	for want, bids := range map[int][]bid{12: {trueBid}, 10: falseNames} {
		if goods, price := vcg(bids...); goods != bothGoods || price != want {
			t.Errorf("%v wins %b for %d, want both goods for %d", bids, goods, price, want)
		}
	}
}
