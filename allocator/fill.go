package allocator

import (
	"math/bits"
)

// This file implements weighted water-filling: out[i] gets min(want[i], level*weight[i]), at the
// level at which the total is used up. The cells that stay unsatisfied are rounded by largest
// remainder.
//
// The level is found by Newton's method from below: with F the satisfied cells at one level, the
// next level is (total - sum of want in F) / (weight not in F). It rises until F stops changing.
// Let W be the weight outside F and g the last rise: cells that join with weight share x of W lie
// within g of the new level, so the next rise is at most g*x/(1-x) while W becomes W(1-x), and
// W*W*g falls by the factor x(1-x) <= 1/4. That product starts at no more than total*W and is at
// least 1 while cells join. So there are at most 2 + log4(total*W) <= 65 rounds for any demand, and
// a handful in practice.

// fillCell is a cell that may stay unsatisfied.
type fillCell struct {
	want, weight Rate
	cell         int
}

// addDeficits sets every out[i] to min(demand, base) plus a share of total. total is divided by
// weighted water-filling over the deficits, max(demand-base, 0), whose sum must exceed total.
func (s *scratch) addDeficits(out, demand, base, weight []Rate, total Rate) {
	n := len(demand)
	out = out[:n]
	base = base[:n]
	weight = weight[:n]
	list := s.filling[:n]
	m, sum := 0, Rate(0)
	for i, d := range demand {
		over, w := excess(d, base[i]), weight[i]
		out[i] = d
		list[m] = fillCell{over, w, i}
		some := -over >> 63 // all ones if over > 0
		sum += w & some
		m -= int(some)
	}
	s.lowerToLevel(out, list[:m], uint64(total), uint64(sum))
}

// addFill divides total by weighted water-filling, giving cell i at most v[i], and adds the shares
// to out. Cells of weight 0 get nothing. It returns the part of total that is left over.
func (s *scratch) addFill(out, v, weight []Rate, total Rate) Rate {
	var sum, fits Rate
	m := 0
	for i, x := range v {
		if x = min(x, total); x == 0 || weight[i] == 0 {
			continue
		}
		s.filling[m] = fillCell{x, weight[i], i}
		m++
		sum += weight[i]
		fits += min(x, total-fits)
		out[i] += x
	}
	if fits == total {
		s.lowerToLevel(out, s.filling[:m], uint64(total), uint64(sum))
	}
	return total - fits
}

// lowerToLevel finishes a water-filling. On entry, out includes the full want of each listed cell.
// lowerToLevel reduces those amounts to the water level at which they add up to exactly total. sum
// is the sum of the cells' weights; total is at most the sum of their wants.
//
// Each round removes from the list the cells that the current level satisfies, using sift or
// roundLevel. roundLevel also writes the final result if it finds no such cell, so it is used as
// soon as a round removes only a few cells.
func (s *scratch) lowerToLevel(out []Rate, list []fillCell, total, sum uint64) {
	for few := false; len(list) > 0; {
		s.passes++
		var kept int
		var taken, weight uint64
		if few {
			kept, taken, weight = s.roundLevel(out, list, total, sum)
			if kept == len(list) {
				return
			}
		} else {
			kept, taken, weight = sift(list, total, sum)
		}
		few = (len(list)-kept)*fewDropped <= kept
		list = list[:kept]
		total = total - taken
		sum = sum - weight
	}
}

// lowerToLevel switches to roundLevel once a round keeps at least fewDropped times as many cells as
// it drops.
const fewDropped = 3

// level returns the quotient and the remainder of total/sum.
func level(total, sum uint64) (whole uint64, part uint64) {
	if total < sum {
		return 0, total
	}
	whole = total / sum
	return whole, total - whole*sum
}

// sift moves the cells that want more than the level total/sum to the front. It returns their
// number, and the summed wants and weights of the other cells. It may keep a cell that wants
// exactly the level's amount, rounded down.
func sift(list []fillCell, total, sum uint64) (kept int, taken, weight uint64) {
	whole, part := level(total, sum)
	r, _ := bits.Div64(part, 0, sum)
	for _, c := range list {
		q, _ := bits.Mul64(uint64(c.weight), r)
		q += uint64(c.weight) * whole
		list[kept] = c
		short := int64(q-uint64(c.want)) >> 63 // all ones if the cell wants more
		kept -= int(short)
		taken += uint64(c.want) &^ uint64(short)
		weight += uint64(c.weight) &^ uint64(short)
	}
	return kept, taken, weight
}

// roundLevel computes each listed cell's exactly rounded amount at the water level total/sum, and
// writes the amounts to out. If the level fully satisfies some cells, it leaves out unchanged and
// removes those cells from the list instead, as sift does.
func (s *scratch) roundLevel(out []Rate, list []fillCell, total, sum uint64) (kept int, taken, weight uint64) {
	whole, part := level(total, sum)
	round := s.newRounding(part, sum)
	level := s.level[:len(list)]
	given, overflow := round.levels(level, list)
	round.correct(level, given, overflow)
	if addWhole(level, list, Rate(whole)) {
		round.finish(level)
		for j, c := range list {
			out[c.cell] += level[j] - c.want
		}
		return len(list), 0, 0
	}
	for j, c := range list {
		if c.want > level[j] {
			list[kept] = c
			kept++
		} else {
			taken += uint64(c.want)
			weight += uint64(c.weight)
		}
	}
	return kept, taken, weight
}

// levels sets level[j] to cell j's weight times the fractional part of the water-filling level,
// rounded down. Pass the results to [rounding.correct].
func (p *rounding) levels(level []Rate, list []fillCell) (given, overflow uint64) {
	level, rem := level[:len(list)], p.s.rem[:len(list)]
	num := p.num
	den := p.den
	r := p.r
	for j := range list {
		w := uint64(list[j].weight)
		q, _ := bits.Mul64(w, r)
		rest := w*num - q*den
		rem[j] = rest
		level[j] = Rate(q)
		given += q
		overflow |= den + ^rest
	}
	return given, overflow
}

// addWhole adds the integer part of the water-filling level to each cell's amount, and reports
// whether all cells still want more.
func addWhole(level []Rate, list []fillCell, whole Rate) (short bool) {
	all := Rate(-1)
	for j := range list {
		level[j] += list[j].weight * whole
		all &= level[j] - list[j].want
	}
	return all < 0
}
