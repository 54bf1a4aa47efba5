package allocator

// This file is pass 2 of the allocation, which distributes each class's quota over its cells.

// place writes the targets of class k's cells, and returns the capacity that does not fit under
// their caps.
func (a *Allocator) place(k int, out, demand []Rate) (parked Rate) {
	c := &a.classes[a.classIndex[k]]
	got := c.quota - c.met
	surplus := got >= c.unmet
	switch {
	case surplus:
		copy(out, demand)
	case got >= 0:
		a.shareDeficits(c, out, demand, c.base, got)
	default:
		a.shareCut(c, k, out, demand)
	}
	if k == 0 && a.insured {
		for i, x := range a.insurance {
			out[i] += x
		}
	}
	if surplus {
		return a.addHeadroom(c, k, out, demand, got-c.unmet)
	}
	return 0
}

// shareDeficits gives every cell min(demand, base) plus a share of got. got must be less than the
// class's total demand above its cells' bases.
func (a *Allocator) shareDeficits(c *class, out, demand, base []Rate, got Rate) {
	out, base = out[:len(demand)], base[:len(demand)]
	if got == 0 { // nothing to share: the usual case in a class that lends
		for i, d := range demand {
			out[i] = min(d, base[i])
		}
		return
	}
	if c.rule == MaxMin {
		a.s.addDeficits(out, demand, base, a.weights, got)
		return
	}
	round := a.s.newRounding(uint64(got), uint64(c.unmet))
	given, overflow := round.deficitFloors(out, demand, base)
	round.correct(out, given, overflow)
	round.finish(out)
}

// shareCut distributes a class's quota when preemption has cut it below the sum of min(demand,
// base) over its cells. Each cell gets its floor, and the rest of the quota is divided according to
// min(demand, base) - floor.
func (a *Allocator) shareCut(c *class, k int, out, demand []Rate) {
	need, base := a.s.vals[:a.n], c.base
	for i, d := range demand {
		f := Rate(0)
		if a.floors != nil {
			f = a.floors[k*a.n+i]
		}
		out[i] = f
		need[i] = min(d, base[i]) - f
	}
	a.shareBy(c, out, need, c.quota-c.floor, c.met-c.floor)
}

// shareBy divides total over the demands in v by the class's Rule (proportional or max-min), and
// adds the shares to out. sum is the sum of v, and must exceed total.
func (a *Allocator) shareBy(c *class, out, v []Rate, total, sum Rate) {
	if c.rule == MaxMin {
		a.s.addFill(out, v, a.weights, total)
		return
	}
	a.s.addShare(out, v, total, sum)
}

// placeInsurance distributes the quota for class 0's extra headroom (the insurance) over the
// locations. It overwrites the requested amounts in a.insurance with the granted ones.
func (a *Allocator) placeInsurance() {
	c := &a.classes[1]
	if c.quota >= c.unmet {
		return // the request for extra headroom is granted in full
	}
	ask := a.s.vals[:a.n]
	copy(ask, a.insurance)
	clear(a.insurance)
	a.shareBy(c, a.insurance, ask, c.quota, c.unmet)
}

// addHeadroom distributes the part of class k's quota that no cell demands, according to
// Spec.Headroom. It returns the amount that does not fit under the caps.
func (a *Allocator) addHeadroom(c *class, k int, out, demand []Rate, spare Rate) (parked Rate) {
	if spare == 0 {
		return 0
	}
	base := c.base
	weight, sum := base, c.baseSum
	switch a.spec.Headroom {
	case HeadroomOwnerKeeps:
		weight, sum = a.s.vals[:a.n], c.baseSum-c.met
		for i, d := range demand {
			weight[i] = max(base[i]-d, 0)
		}
	case HeadroomByDemand:
		if asked := c.met + c.unmet; asked > 0 {
			weight, sum = demand, asked
		}
	}
	if a.limits == nil {
		if sum == 0 {
			return spare
		}
		//mutant:deterministic/floats float
		a.s.addShare(out, weight, spare, sum)
		return 0
	}
	spare = a.addWithinCaps(k, out, weight, spare)
	if a.spec.Headroom == HeadroomByDemand && spare > 0 {
		spare = a.addWithinCaps(k, out, base, spare)
	}
	return spare
}

// addWithinCaps adds a weighted share of total to each of class k's cells, up to its cap, and
// returns the remainder. With HeadroomOwnerKeeps, a cell gets no more than its own unused base.
func (a *Allocator) addWithinCaps(k int, out, weight []Rate, total Rate) Rate {
	capacity := a.capacityScratch
	for i, x := range out {
		capacity[i] = a.limits[k*a.n+i] - x
		if a.spec.Headroom == HeadroomOwnerKeeps {
			capacity[i] = min(capacity[i], weight[i])
		}
	}
	return a.s.addFill(out, capacity, weight, total)
}

// headroomCapacity returns how much headroom the cells of class k can hold above their demand, at
// most math.MaxInt64.
func (a *Allocator) headroomCapacity(k int, demand []Rate) (sum Rate) {
	for i, d := range demand {
		b := a.base[k*a.n+i]
		capacity := a.limits[k*a.n+i] - d
		if a.spec.Headroom == HeadroomOwnerKeeps {
			capacity = min(capacity, max(b-d, 0))
		}
		if b > 0 || d > 0 && a.spec.Headroom == HeadroomByDemand {
			sum = addSaturating(sum, capacity)
		}
	}
	return sum
}
