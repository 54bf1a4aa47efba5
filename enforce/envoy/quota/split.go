package quota

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// fillMaxMin splits total max-min: out[i] gets min(want[i], level) with the level at
// which total is used up or everybody has what it wants. It is exact: what rounding
// leaves over goes to those that want most, and of two alike to the later one.
func fillMaxMin(out, want []allocator.Rate, total allocator.Rate) {
	order := make([]int, len(want))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(want[a], want[b]) })
	for n, i := range order {
		out[i] = max(0, min(want[i], total/allocator.Rate(len(order)-n)))
		total -= out[i]
	}
}

// fairShares splits total max-min by demand, and the remainder in proportion to demand.
func fairShares(demand []allocator.Rate, total allocator.Rate) []allocator.Rate {
	out := make([]allocator.Rate, len(demand))
	fillMaxMin(out, demand, total)
	spare, sum := total, allocator.Rate(0)
	for i := range out {
		spare -= out[i]
		sum += demand[i]
	}
	if spare <= 0 || sum <= 0 {
		return out
	}
	for i := range out { // spare means that out is demand, so sum is at most total
		hi, lo := bits.Mul64(uint64(spare), uint64(demand[i]))
		q, _ := bits.Div64(hi, lo, uint64(sum))
		out[i] += allocator.Rate(q)
	}
	return out
}
