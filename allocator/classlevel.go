package allocator

// This file decides how classes lend to and borrow from each other. It computes each class's quota
// Q from the class's cluster-wide sums. In all modes the quotas add up to the sum of the
// reservations.

// moves records the transfers between classes, by index into classes: [from*len+to].
type moves struct {
	lent, seized []Rate
	own          []Rate // by class: spare capacity that covered demand above base in other cells of the same class
}

func newMoves(classes int) *moves {
	return &moves{
		lent: make([]Rate, classes*classes), seized: make([]Rate, classes*classes), own: make([]Rate, classes),
	}
}

// setQuotas sets the quota of every class: its reservation, adjusted by lending, preemption and
// credits.
func (a *Allocator) setQuotas() {
	for k := range a.classes {
		c := &a.classes[k]
		c.lent = 0
		c.borrowed = 0
		c.quota = c.reserve
	}
	if a.spec.Mode == Paper {
		a.lendInProportion()
	} else {
		a.lendByPriority()
	}
	a.preempt()
	a.repay()
}

// lendByPriority implements the modes ClassFirst and PoolFirst. In PoolFirst, higher classes borrow
// a class's spare capacity before it can use that itself. A class that can preempt is the exception,
// because it would pass the loss on to the classes below it.
func (a *Allocator) lendByPriority() {
	ownFirst := func(k int) bool { return a.spec.Mode == ClassFirst || a.canPreempt(k) }
	for k := range a.classes {
		if ownFirst(k) {
			a.useOwn(k)
		}
	}
	for k := range a.classes {
		if !ownFirst(k) {
			a.useOwn(k)
		}
		a.borrow(k)
	}
}

// useOwn covers class k's deficits (its cells' demand above their bases) from the class's own spare
// capacity, and sets the class's want to the remaining deficit, within the borrowing limit.
//
// The virtual class for class 0's extra headroom (the insurance) has no reservation. It uses the
// spare capacity of class 0 instead, and may borrow only the unused part of class 0's borrowing
// limit.
func (a *Allocator) useOwn(k int) {
	c := &a.classes[k]
	own, limit := c, c.borrowMax
	if a.insured && k == 1 {
		own = &a.classes[0]
		limit = own.borrowMax - own.want
	}
	x := min(c.unmet, own.spare)
	own.spare -= x
	if own != c {
		own.quota -= x
		c.quota += x
	}
	if a.moves != nil {
		a.moves.own[k] = x
	}
	c.want = min(c.unmet-x, limit)
}

// lend moves x of class v's spare to class k.
func (a *Allocator) lend(v, k int, x Rate) {
	from, to := &a.classes[v], &a.classes[k]
	from.spare -= x
	from.lent += x
	from.quota -= x
	to.borrowed += x
	to.quota += x
	if a.moves != nil {
		a.moves.lent[v*len(a.classes)+k] += x
	}
}

// borrow covers what class k still wants from the spare capacity of the other classes, lowest
// priority first. That includes capacity which a class needs itself, unless useOwn has already run
// for that class.
func (a *Allocator) borrow(k int) {
	if a.classes[k].want == 0 {
		return
	}
	claims := a.lendScratch[0]
	a.setClaims(claims, k)
	a.borrowUnclaimed(k, claims)
	if a.classes[k].preempts { // it has priority over the claims of later classes
		clear(claims)
		a.borrowUnclaimed(k, claims)
	}
}

// borrowUnclaimed borrows for class k. It leaves each lender enough spare capacity for the claim on
// it, which a later class then takes as a loan or by preemption.
func (a *Allocator) borrowUnclaimed(k int, claims []Rate) {
	c := &a.classes[k]
	for v := len(a.classes) - 1; v >= 0 && c.borrowed < c.want; v-- {
		from := &a.classes[v]
		available := min(from.spare, max(from.lendMax, from.unprotected())-from.lent)
		if x := min(c.want-c.borrowed, from.lendMax-from.lent, available-claims[v]); v != k && x > 0 {
			a.lend(v, k, x)
		}
	}
}

// setClaims computes what the classes after k would preempt from each class if nothing were lent.
//
// Take reservations of 30, 20 and 50 and demands of 100, 40 and 30, where only the second class
// preempts. If the third lent its idle 20 to the first, it would lose another 20 to the second, and
// would do better by overstating its demand (law 9). It therefore keeps them for the second class.
func (a *Allocator) setClaims(claims []Rate, k int) {
	clear(claims)
	v := len(a.classes) - 1
	for j := k + 1; j < v; j++ {
		c := &a.classes[j] // its want is already set if it can preempt, and otherwise it claims nothing
		for need := c.want; c.preempts && need > 0 && v > j; {
			x := min(need, a.classes[v].unprotected()-claims[v])
			claims[v] += x
			if need -= x; need > 0 {
				v--
			}
		}
	}
}

// canPreempt reports whether class k preempts, and a lower class has something to lose. In mode
// Paper, that includes loans, because a lower class borrows while k still has unmet demand.
func (a *Allocator) canPreempt(k int) bool {
	for v := k + 1; v < len(a.classes) && a.classes[k].preempts; v++ {
		if a.spec.Mode == Paper || a.classes[v].unprotected() > 0 {
			return true
		}
	}
	return false
}

// unprotected returns the part of the class's reservation that can be preempted.
func (c *class) unprotected() Rate { return c.reserve - max(c.protect, c.floor) }

// lendInProportion implements mode Paper. Every class first covers its own unmet demand. The
// remaining spare capacity is taken from the classes in proportion to what each may lend, and given
// out in proportion to what each may borrow.
//
// Spare capacity that a lending class could not use itself, because of its caps, is lent first.
// Otherwise, feeding the allocation back as demand would change the result (law 5).
func (a *Allocator) lendInProportion() {
	can := a.lendScratch[0]
	stuck := a.lendScratch[1]
	want := a.lendScratch[2]
	out := a.lendScratch[3]
	in := a.lendScratch[4]
	var cans, stucks, wants Rate
	for k := range a.classes {
		a.useOwn(k)
		want[k] = a.classes[k].want
		wants += want[k]
	}
	for k := range a.classes {
		c := &a.classes[k]
		can[k] = min(c.spare, c.lendMax)
		cans += can[k]
		stuck[k] = 0
		if a.limits != nil {
			stuck[k] = min(can[k], max(0, c.spare-c.capacityLeft))
			stucks += stuck[k]
		}
	}
	total := min(cans, wants)
	if total == 0 {
		return
	}
	clear(out)
	clear(in)
	first := min(total, stucks)
	a.s.addShare(out, stuck, first, stucks)
	for k := range can {
		can[k] -= out[k]
	}
	a.s.addShare(out, can, total-first, cans-first)
	a.s.addShare(in, want, total, wants)
	a.pair(out, in)
}

// pair turns the totals that each class lends (out) and borrows (in) into transfers between pairs
// of classes, in class order. Only the totals affect the allocation.
func (a *Allocator) pair(out, in []Rate) {
	v := 0
	for k := range in {
		for in[k] > 0 {
			if out[v] == 0 {
				v++
				continue
			}
			x := min(in[k], out[v])
			a.lend(v, k, x)
			in[k] -= x
			out[v] -= x
		}
	}
}

// preempt lets each preempting class, highest first, cover its unmet demand from lower classes,
// lowest first, down to their protected share and their floors. The borrowing limit applies too.
// Sums are unsigned, because demand and reservation together may exceed 2^63.
func (a *Allocator) preempt() {
	for k := range a.classes {
		c := &a.classes[k]
		if !a.canPreempt(k) {
			continue
		}
		asked, capacity := uint64(c.met)+uint64(c.unmet), uint64(c.reserve)+uint64(c.borrowMax)-uint64(c.quota)
		if asked <= uint64(c.quota) {
			continue
		}
		capacity -= min(capacity, uint64(a.insuranceOf(k)))
		need := min(asked-uint64(c.quota), capacity)
		for v := len(a.classes) - 1; v > k && need > 0; v-- {
			from := &a.classes[v]
			spare := from.quota - max(from.protect, from.floor)
			if spare <= 0 {
				continue
			}
			x := Rate(min(need, uint64(spare)))
			from.quota -= x
			c.quota += x
			need -= uint64(x)
			if a.moves != nil {
				a.moves.seized[v*len(a.classes)+k] += x
			}
		}
	}
}
