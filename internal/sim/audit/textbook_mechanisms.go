package audit

import (
	"slices"

	"github.com/subak-io/subak/enforce/drf"
)

// The player's task in the DRF example, which has 9 CPUs and 18 GB.
const taskCPU, taskMemory = 1, 4

// divisible returns the true tasks that the player can run if each of its names declares a cost.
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

// wholeTasks returns the player's tasks if it declares several as one. Two tenants have room
// for three tasks, and the player loses ties.
func wholeTasks(bundle int64) float64 {
	got, err := drf.Whole([]int64{3}, []drf.Tenant{{Cost: []int64{1}}, {Cost: []int64{bundle}}})
	if err != nil {
		panic(err)
	}
	return float64(got[1] * bundle)
}

// postedPrice returns the utility of 50 requests that are worth 1 and cost 0.5, if each key
// gets some for free.
func postedPrice(keys, free int) float64 {
	const wanted, price = 50, 0.5
	return wanted - price*float64(max(0, wanted-keys*free))
}

// bid is the value of each set of two goods, by bit mask.
type bid [4]int

const bothGoods = 3

// Yokoo's example of false-name bids.
var (
	trueBid    = bid{0, 7, 7, 14}
	rivalBid   = bid{0, 0, 0, 12}
	falseNames = []bid{{0, 7, 0, 7}, {0, 0, 7, 7}}
)

// assign returns the highest total value of some goods, and what each bidder then wins.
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

// vcg returns the goods that the player's bids win, and their price: the value that each bid
// takes from all others.
func vcg(own ...bid) (goods, price int) {
	bids := append(slices.Clone(own), rivalBid)
	total, won := assign(bids, bothGoods)
	for i, b := range own {
		without, _ := assign(slices.Concat(bids[:i], bids[i+1:]), bothGoods)
		goods, price = goods|won[i], price+without-(total-b[won[i]])
	}
	return goods, price
}

// auction returns the player's utility.
func auction(own ...bid) float64 {
	goods, price := vcg(own...)
	return float64(trueBid[goods] - price)
}
