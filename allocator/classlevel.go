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
		c.lent, c.borrowed, c.quota = 0, 0, c.reserve
	}
	switch a.spec.Mode {
	case ClassFirst:
		for k := range a.classes {
			a.useOwn(k)
		}
		for k := range a.classes {
			a.borrow(k)
		}
	case PoolFirst:
		for k := range a.classes {
			a.useOwn(k)
			a.borrow(k)
		}
	case Paper:
		a.lendInProportion()
	}
	a.preempt()
	a.repay()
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
	want := a.classes[k].want
	for v := len(a.classes) - 1; v >= 0 && want > 0; v-- {
		from := &a.classes[v]
		if x := min(want, from.spare, from.lendMax-from.lent); v != k && x > 0 {
			a.lend(v, k, x)
			want -= x
		}
	}
}

// lendInProportion implements mode Paper. Every class first covers its own unmet demand. The
// remaining spare capacity is taken from the classes in proportion to what each may lend, and given
// out in proportion to what each may borrow.
//
// Spare capacity that a lending class could not use itself, because of its caps, is lent first.
// Otherwise, feeding the allocation back as demand would change the result (law 5).
func (a *Allocator) lendInProportion() {
	can, stuck, want, out, in := a.lendScratch[0], a.lendScratch[1], a.lendScratch[2], a.lendScratch[3], a.lendScratch[4]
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
		if !c.preempts {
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
