package audit

import (
	"slices"

	"github.com/subak-io/subak/enforce/drf"
)

// The CPUs and GB of memory that the attacker's task needs in the example of dominant resource
// fairness (DRF). The cluster has 9 CPUs and 18 GB.
const taskCPU, taskMemory = 1, 4

// divisible returns how many of its real tasks the attacker can run under DRF with divisible tasks,
// if it uses the given number of identities and each declares the given cost.
func divisible(names int, cpu, memory int64) float64 {
	all := append(slices.Repeat([]drf.Tenant{{Cost: []int64{cpu, memory}}}, names), drf.Tenant{Cost: []int64{3, 1}})
	got, err := drf.Divisible([]int64{9, 18}, all)
	if err != nil {
		panic(err)
	}
	each, _ := got[0].Float64()
	return float64(names) * each * min(float64(cpu)/taskCPU, float64(memory)/taskMemory)
}

func bestDivisibleLie() (best float64) {
	for cpu := range int64(9) {
		for memory := range int64(18) {
			best = max(best, divisible(1, cpu+1, memory+1))
		}
	}
	return best
}

// wholeTasks returns how many tasks the attacker can run if it declares bundle tasks as one. Two
// tenants share capacity for three tasks, and the attacker loses ties.
func wholeTasks(bundle int64) float64 {
	got, err := drf.Whole([]int64{3}, []drf.Tenant{{Cost: []int64{1}}, {Cost: []int64{bundle}}})
	if err != nil {
		panic(err)
	}
	return float64(got[1] * bundle)
}

// postedPrice returns the utility of 50 requests that are each worth 1 and cost 0.5, if each key
// includes free requests at no charge.
func postedPrice(keys, free int) float64 {
	const wanted, price = 50, 0.5
	return wanted - price*float64(max(0, wanted-keys*free))
}

// bid is a bidder's value for each subset of two goods, indexed by bit mask.
type bid [4]int

const bothGoods = 3

// Yokoo's example of false-name bids.
var (
	trueBid    = bid{0, 7, 7, 14}
	rivalBid   = bid{0, 0, 0, 12}
	falseNames = []bid{{0, 7, 0, 7}, {0, 0, 7, 7}}
)

// assign distributes the goods (a bit mask) to maximize total value. It returns that value and the
// goods that each bidder wins.
func assign(bids []bid, goods int) (best int, won []int) {
	if len(bids) == 0 {
		return 0, nil
	}
	for set, value := range bids[0] {
		if set&^goods != 0 {
			continue
		}
		if rest, others := assign(bids[1:], goods&^set); won == nil || value+rest > best {
			best, won = value+rest, append([]int{set}, others...)
		}
	}
	return best, won
}

// vcg runs a Vickrey-Clarke-Groves auction, and returns the goods that the attacker's bids win and
// their total price. Each bid pays the value that it takes away from all other bids.
func vcg(own ...bid) (goods, price int) {
	bids := append(slices.Clone(own), rivalBid)
	total, won := assign(bids, bothGoods)
	for i, b := range own {
		without, _ := assign(slices.Concat(bids[:i], bids[i+1:]), bothGoods)
		goods, price = goods|won[i], price+without-(total-b[won[i]])
	}
	return goods, price
}

// auction returns the attacker's utility (true value minus price) for the given bids.
func auction(own ...bid) float64 {
	goods, price := vcg(own...)
	return float64(trueBid[goods] - price)
}
