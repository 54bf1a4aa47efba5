package drf

import (
	"fmt"
	"math/big"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestExamples(t *testing.T) {
	a, b := []int64{1, 4}, []int64{3, 1}
	for want, tenants := range map[string][]Tenant{
		"[3/1 2/1] [3 2]":     {{Cost: a}, {Cost: b}}, // the example from Ghodsi et al.
		"[9/2] [4]":           {{Cost: a}},
		"[1/1 8/3] [1 2]":     {{Cost: a, Wants: 1}, {Cost: b}},
		"[54/13 18/13] [4 1]": {{Cost: a, Weight: 2}, {Cost: b}},
		"[9/16 9/2] [1 1]":    {{Cost: []int64{8, 0}}, {Cost: []int64{1, 0}}},
	} {
		capacity := []int64{9, 18}
		divisible, _ := Divisible(capacity, tenants)
		whole, _ := Whole(capacity, tenants)
		if got := fmt.Sprint(divisible, whole); got != want {
			t.Errorf("%v: %s, want %s", tenants, got, want)
		}
	}
}

func TestBadInputIsAnError(t *testing.T) {
	for _, c := range [][2][]int64{{nil, nil}, {{0}, {1}}, {{1}, {0}}, {{1}, {1, 1}}, {{1, 1}, {1, -1}}} {
		_, err := Divisible(c[0], []Tenant{{Cost: c[1]}})
		if _, err2 := Whole(c[0], []Tenant{{Cost: c[1]}}); err == nil || err2 == nil {
			t.Errorf("capacity %v and cost %v are accepted", c[0], c[1])
		}
	}
}

func TestDivisibleFillsAResourceAndRewardsNoLie(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		vector := rapid.SliceOfN(rapid.Int64Range(1, 30), 3, 3)
		capacity, lie := vector.Draw(t, "capacity"), vector.Draw(t, "lie")
		var tenants []Tenant
		for _, cost := range rapid.SliceOfN(vector, 1, 5).Draw(t, "costs") {
			tenants = append(tenants, Tenant{Cost: cost, Weight: rapid.Int64Range(1, 4).Draw(t, "weight")})
		}
		got, _ := Divisible(capacity, tenants)
		lied, _ := Divisible(capacity, append([]Tenant{{Cost: lie, Weight: tenants[0].Weight}}, tenants[1:]...))
		var over, gain []int
		for r := range capacity {
			used := new(big.Rat)
			for i := range tenants {
				used.Add(used, times(got[i], tenants[i].Cost[r]))
			}
			over = append(over, used.Cmp(rat(capacity[r])))
			gain = append(gain, times(lied[0], lie[r]).Cmp(times(got[0], tenants[0].Cost[r])))
		}
		if slices.Max(over) != 0 || slices.Min(gain) > 0 {
			t.Fatalf("%v: use against capacity %v, the lie against the truth %v", got, over, gain)
		}
	})
}
