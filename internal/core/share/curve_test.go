package share

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/tenant"
)

func TestAnyCurvesKeepTheSumAndTheBoundsOfCells(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	some := func(bits int) allocator.Rate { return allocator.Rate(r.Int64N(1 << r.IntN(bits))) }
	for range 5000 {
		target := make([]allocator.Rate, 1+r.IntN(6))
		d := newDivisions([]*tenant.FairConfig{{}}, len(target))[0]
		for i := range target {
			d.cells[i].floor = some(30)
			d.cells[i].ceiling, target[i] = d.cells[i].floor+some(56), d.cells[i].floor+some(50)
			for range r.IntN(7) {
				d.Curves[i] = append(d.Curves[i], Group{some(63), int64(some(63))})
			}
		}
		before := slices.Clone(target)
		d.divide(target)
		var sum allocator.Rate
		for i, c := range d.cells {
			sum += target[i] - before[i]
			if target[i] < c.floor || target[i] > max(c.ceiling, before[i]) {
				t.Fatalf("%+v: %v became %v", d, before, target)
			}
		}
		if sum != 0 {
			t.Fatalf("%+v: the sum changed by %d", d, sum)
		}
	}
}
