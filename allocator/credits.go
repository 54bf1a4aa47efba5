package allocator

// SetCredits makes later cycles favour the classes that have lent over those that have borrowed, as
// in Karma (Vuppalapati et al., OSDI 2023). credits has a rate for each class: how much more it
// should get, or if negative how much less. nil turns credits off.
//
// Credits move capacity only to unmet demand, within floors, caps and the limits on lending and
// borrowing. A class may lose capacity that it borrowed. If its credits are negative, it may also
// lose that much of its reservation, except the protected share. A class that preempts or has
// insurance in force loses nothing. Laws 1, 3, 4 and 8 still hold, and law 2 for protected classes.
// Apart from rounding, no class's total changes by more than the sum of the changes in credits.
func (a *Allocator) SetCredits(credits []Rate) error {
	if len(credits) != 0 && len(credits) != a.k {
		return ErrShape
	}
	a.credits = a.credits[:0]
	for _, c := range credits {
		a.credits = append(a.credits, min(max(c, -creditMax), creditMax))
	}
	return nil
}

// creditMax keeps the differences of credits from overflowing.
const creditMax = 1 << 60

// Lent returns how much of its current reservation class k gave to other classes in the last
// Allocate. The result is negative for a class that borrowed.
func (a *Allocator) Lent(k int) Rate {
	c := &a.classes[a.classIndex[k]]
	return c.reserve - c.quota - a.insuranceOf(k)
}

// Repaid reports whether the credits (see SetCredits) changed any class's quota in the last
// Allocate.
func (a *Allocator) Repaid() bool { return a.repaid }

func (a *Allocator) insuranceOf(k int) Rate {
	if k == 0 && a.insured {
		return a.classes[1].quota
	}
	return 0
}

// repay applies the credits: it adds to each class's quota the class's credits minus an offset (the
// price) that is the same for all classes, within the bounds from repayBounds. It finds by
// bisection the offset at which the sum of the quotas stays the same.
func (a *Allocator) repay() {
	a.repaid = false
	if len(a.credits) == 0 {
		return
	}
	give, take := a.column[0], a.column[1]
	for k := range a.k {
		give[k], take[k] = a.repayBounds(k)
	}
	moved := func(k int, price Rate) Rate { return min(max(a.credits[k]-price, -give[k]), take[k]) }
	sum := func(price Rate) (sum Rate) {
		for k := range a.k {
			sum += moved(k, price)
		}
		return sum
	}
	low, price := Rate(-creditMax-1), Rate(creditMax)
	for price-low > 1 {
		if mid := (low + price) / 2; sum(mid) > 0 {
			low = mid
		} else {
			price = mid
		}
	}
	rest := -sum(price)
	for k, j := range a.classIndex {
		x := min(moved(k, price)+rest, moved(k, low))
		rest -= x - moved(k, price)
		a.classes[j].quota += x
		a.repaid = a.repaid || x != 0
	}
}

// repayBounds returns the maximum amounts by which credits may lower (give) and raise (take) the
// quota of class k.
func (a *Allocator) repayBounds(k int) (give, take Rate) {
	c := &a.classes[a.classIndex[k]]
	asked := addSaturating(c.met, c.unmet)
	if c.quota > asked || a.insuranceOf(k) > 0 {
		return 0, 0
	}
	if !c.preempts {
		give = c.quota - max(c.protect, c.floor, c.reserve-c.lendMax, c.reserve+min(a.credits[k], 0))
	}
	return max(give, 0), max(min(asked, addSaturating(c.reserve, c.borrowMax))-c.quota, 0)
}
