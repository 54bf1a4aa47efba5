package quota

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// fillMaxMin splits total by max-min fairness: out[i] is min(want[i], level), with level as high as
// total allows. It is exact: the rounding remainder goes to the largest demands, and on a tie to
// the later index.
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

// fairShares splits total by max-min fairness over demand, and any remainder in proportion to
// demand.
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
	for i := range out { // with spare rate, out equals demand, so sum is at most total
		hi, lo := bits.Mul64(uint64(spare), uint64(demand[i]))
		q, _ := bits.Div64(hi, lo, uint64(sum))
		out[i] += allocator.Rate(q)
	}
	return out
}
