package allocator

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// This file computes the bases: each location's own part of a class's reservation.

// splitWithin splits total by weight, keeping every part between its floor and its cap. The parts
// strictly between are rounded by largest remainder. It returns the excess over the caps. The
// floors must add up to at most total.
//
// The part of a cell is clamp(level*weight, floor, cap). A cell leaves its floor at the level
// floor/weight and stops at cap/weight; going through these levels in order finds the one at which
// the parts add up to total.
func splitWithin(out, weights, floors, limits []Rate, total Rate) (park Rate) {
	var fits Rate
	for _, l := range limits {
		fits += min(l, total-fits)
	}
	park = total - fits
	total = fits
	left, free := total, Rate(0)
	state := make([]cellState, len(out))
	for _, f := range floors {
		left -= f
	}
	for _, b := range breakpoints(weights, floors, limits) {
		if compareProducts(b.level, free, left, b.weight) >= 0 {
			break
		}
		if b.leaves {
			state[b.cell] = rising
			left += floors[b.cell]
			free += b.weight
		} else {
			state[b.cell] = atCap
			left -= limits[b.cell]
			free -= b.weight
		}
	}
	shares := make([]Rate, len(out))
	for i := range out {
		switch state[i] {
		case atFloor:
			out[i] = floors[i]
		case rising:
			out[i] = 0
			shares[i] = weights[i]
		case atCap:
			out[i] = limits[i]
		}
	}
	newScratch(len(out)).addShare(out, shares, left, free)
	return park
}

type cellState uint8

const (
	atFloor cellState = iota
	rising
	atCap
)

// A breakpoint is the water-filling level at which a cell leaves its floor or reaches its cap. It
// is the fraction level/weight, where level is that floor or cap.
type breakpoint struct {
	level, weight Rate
	cell          int
	leaves        bool
}

// breakpoints returns the breakpoints of all cells, sorted by level. At equal levels, a cell leaves
// its floor before it reaches its cap.
func breakpoints(weights, floors, limits []Rate) []breakpoint {
	var points []breakpoint
	for i, w := range weights {
		points = append(points, breakpoint{floors[i], w, i, true})
		if limits[i] < math.MaxInt64 {
			points = append(points, breakpoint{limits[i], w, i, false})
		}
	}
	slices.SortStableFunc(points, func(a, b breakpoint) int {
		return compareProducts(a.level, b.weight, b.level, a.weight)
	})
	return points
}

// compareProducts compares a*b with c*d exactly.
func compareProducts(a, b, c, d Rate) int {
	hi1, lo1 := bits.Mul64(uint64(a), uint64(b))
	hi2, lo2 := bits.Mul64(uint64(c), uint64(d))
	return cmp.Or(cmp.Compare(hi1, hi2), cmp.Compare(lo1, lo2))
}

// restoreBases undoes SetCeilings, so that the configured bases apply again.
func (a *Allocator) restoreBases() {
	a.ceilings = a.ceilings[:0]
	copy(a.base, a.confBase)
	copy(a.park, a.confPark)
	copy(a.floors, a.confFloors)
	a.refreshClasses()
}

// SetCeilings replaces the configured bases by ceilings: the capacity that each location currently
// reports as usable. The ceiling of location i is split over its cells by largest remainder, in
// proportion to their configured bases (or to the reservations if those are all 0), and the budget
// becomes the sum of the ceilings. An absent location has ceiling 0. nil restores the configured
// bases.
//
// So that the invariants in the package comment still hold, a class's reservation becomes the sum
// of its cells, and lend, borrow and protect are fractions of that. A floor comes out of the
// location's own base, so it is limited to the cell's base. Any excess over a cap is parked. The
// configured parked capacity is in no location's ceiling, so it is not distributed.
//
// It fails, changing nothing, with ErrShape, ErrNegative or ErrOverflow. It allocates memory at the
// first call only, and does nothing if the ceilings are unchanged.
func (a *Allocator) SetCeilings(ceilings []Rate) error {
	if ceilings == nil {
		if len(a.ceilings) > 0 {
			a.restoreBases()
		}
		return nil
	}
	if len(ceilings) != a.n {
		return ErrShape
	}
	if _, err := checkedSum(ceilings); err != nil {
		return err
	}
	if slices.Equal(a.ceilings, ceilings) {
		return nil
	}
	a.ceilings = append(a.ceilings[:0], ceilings...)
	clear(a.park)
	for i, c := range ceilings {
		a.scaleNode(i, c)
	}
	a.refreshClasses()
	return nil
}

// scaleNode splits ceiling over location i's cells.
func (a *Allocator) scaleNode(i int, ceiling Rate) {
	conf, cells := a.column[0], a.column[1]
	sum := a.configured(conf, i)
	clear(cells)
	a.s.addShare(cells, conf, ceiling, sum)
	for k, x := range cells {
		c := k*a.n + i
		if a.limits != nil && x > a.limits[c] {
			a.park[k] += x - a.limits[c]
			x = a.limits[c]
		}
		a.base[c] = x
		if a.floors != nil {
			a.floors[c] = min(a.confFloors[c], x)
		}
	}
}

// configured copies the configured bases of location i to col and returns their sum. If all these
// bases are 0, it copies the classes' reservations instead.
func (a *Allocator) configured(col []Rate, i int) (sum Rate) {
	for k := range col {
		col[k] = a.confBase[k*a.n+i]
		sum += col[k]
	}
	if sum == 0 {
		copy(col, a.reservedRates)
		sum = a.spec.Budget
	}
	return sum
}

// refreshClasses derives the limits of the classes from the bases in force.
func (a *Allocator) refreshClasses() {
	var budget Rate
	for k, j := range a.classIndex {
		c := &a.classes[j]
		c.baseSum = 0
		c.floor = 0
		c.base = a.row(a.base, k)
		for _, x := range c.base {
			c.baseSum += x
		}
		if a.floors != nil {
			for _, x := range a.row(a.floors, k) {
				c.floor += x
			}
		}
		c.reserve = c.baseSum + a.park[k]
		budget += c.reserve
	}
	for k, j := range a.classIndex {
		c, s := &a.classes[j], &a.spec.Classes[k]
		c.lendMax = partOf(c.reserve, s.Lend, c.reserve)
		c.borrowMax = partOf(c.reserve, s.Borrow, budget)
		c.protect = partOf(c.reserve, s.Protect, c.reserve)
	}
}
